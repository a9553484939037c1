package connect

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/testcert"
	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// revoke returns a CRL in DER and in PEM.
func revoke(t *testing.T, pair *testcert.Pair) (der, text string) {
	list, err := pair.Revoke(pair.Cert)
	if err != nil {
		t.Fatal(err)
	}
	return string(list), string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: list}))
}

func parseCRL(data string) (*revocations, error) {
	return parseRevocations([]textfile.File{{Path: "list.crl", Data: []byte(data)}})
}

func TestCRLAsToolsAndEditorsSaveIt(t *testing.T) {
	good := issue(t, day)
	bad := issue(t, day)
	der, text := revoke(t, bad)
	otherDER, otherText := revoke(t, issue(t, day))
	for name, data := range map[string]string{
		"DER": der, "PEM": text, "BOM": "\ufeff" + text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"),
		"after its text": "Certificate Revocation List (CRL):\n" + text, "second of two": otherText + text,
		"after a digit": "01 list\n" + text, "DER and a line break": der + "\n", "second DER": otherDER + der,
	} {
		revoked, err := parseCRL(data)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if revoked.check([]*x509.Certificate{good.Cert}) != nil {
			t.Errorf("%s: a good certificate is refused", name)
		}
		if revoked.check([]*x509.Certificate{good.Cert, bad.Cert}) == nil {
			t.Errorf("%s: a chain with a revoked certificate is admitted", name)
		}
	}
}

func TestCRLMayBeLargerThanOtherFiles(t *testing.T) {
	bad := issue(t, day)
	other, _ := revoke(t, issue(t, day))
	der, _ := revoke(t, bad)
	revoked, err := crlFormat.at(save(t, strings.Repeat(other, textfile.MaxSize/len(other)+1)+der)).current()
	if err != nil {
		t.Fatal(err)
	}
	if revoked.check([]*x509.Certificate{bad.Cert}) == nil {
		t.Error("the last entry is missing")
	}
}

func TestIncompleteCRLIsRefused(t *testing.T) {
	pair := issue(t, day)
	der, text := revoke(t, pair)
	for i, data := range []string{"", der[:len(der)-1], der + der[:100], text + text[:100], string(pair.CertPEM)} {
		_, err := parseCRL(data)
		if err == nil || !strings.HasPrefix(err.Error(), "list.crl ") {
			t.Errorf("case %d: got %v, want an error that names the file", i, err)
		}
	}
}
