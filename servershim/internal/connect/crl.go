package connect

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// crlFormat has room for over a million entries.
var crlFormat = format[revocations]{parse: parseRevocations, maxSize: 64 << 20}

// serialNumber is the serial number of a certificate in bytes, without a sign.
type serialNumber string

func serialNumberOf(n *big.Int) serialNumber { return serialNumber(n.Bytes()) }

// revocations are the entries of the CRLs in one file. Like etcd, we compare only serial numbers, and check neither the
// signature nor the dates of a list.
type revocations struct {
	path    string
	revoked map[serialNumber]bool
}

// parseRevocations takes lists in DER, which etcd needs, or in PEM, which most CAs write.
func parseRevocations(files []textfile.File) (*revocations, error) {
	file := files[0]
	r := &revocations{path: file.Path, revoked: make(map[serialNumber]bool)}
	if isDER(file.Data) {
		return r, r.add(file.Data)
	}
	blocks, err := pemBlocks(file, "CRL")
	if err != nil {
		return nil, err
	}
	if len(blocks) == 0 {
		return nil, fmt.Errorf("%s contains no CRL: want DER, or PEM with the line BEGIN X509 CRL", file.Path)
	}
	for _, block := range blocks {
		err := r.add(block.Bytes)
		if err != nil {
			return nil, err
		}
	}
	return r, nil
}

// isDER reports whether data begins with a sequence. Text can begin with the same byte, the digit 0.
func isDER(data []byte) bool {
	return bytes.HasPrefix(data, []byte{0x30}) && !blockStart.Match(data)
}

// add does not use [x509.ParseRevocationList], which rejects the version 1 lists that etcd 3.4 accepts, and silently drops
// a second list.
func (r *revocations) add(der []byte) error {
	for len(bytes.TrimSpace(der)) > 0 {
		var list pkix.CertificateList
		rest, err := asn1.Unmarshal(der, &list)
		if err != nil {
			// The parser's error is a dump of its own types.
			return fmt.Errorf("%s is not a complete CRL: want DER or PEM", r.path)
		}
		for _, entry := range list.TBSCertList.RevokedCertificates {
			r.revoked[serialNumberOf(entry.SerialNumber)] = true
		}
		der = rest
	}
	return nil
}

// check fails if one of the certificates that a client has sent is revoked.
func (r *revocations) check(chain []*x509.Certificate) error {
	for _, certificate := range chain {
		if r.revoked[serialNumberOf(certificate.SerialNumber)] {
			return fmt.Errorf("certificate %q is revoked by %s", certificate.Subject, r.path)
		}
	}
	return nil
}
