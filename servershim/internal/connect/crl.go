package connect

import (
	"crypto/x509"
	"fmt"
	"math/big"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// derSequence is the first byte of a CRL in DER.
const derSequence = 0x30

// serialNumber is the serial number of a certificate in bytes, without a sign.
type serialNumber string

func serialNumberOf(n *big.Int) serialNumber { return serialNumber(n.Bytes()) }

// revocations are the entries of the CRLs in one file. Like etcd, we compare only serial numbers, and check neither the
// signature nor the dates of a list.
type revocations struct {
	path    string
	revoked map[serialNumber]bool
}

// parseRevocations takes one list in DER, which etcd needs, or several in PEM, which most CAs write.
func parseRevocations(files []textfile.File) (*revocations, error) {
	file := files[0]
	r := &revocations{path: file.Path, revoked: make(map[serialNumber]bool)}
	if len(file.Data) > 0 && file.Data[0] == derSequence {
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

func (r *revocations) add(der []byte) error {
	//lint:ignore SA1019 Its replacement rejects the version 1 CRLs that etcd 3.4 accepts.
	list, err := x509.ParseDERCRL(der)
	if err != nil {
		// The parser's error is a dump of its own types.
		return fmt.Errorf("%s is not a complete CRL: want DER or PEM", r.path)
	}
	for _, entry := range list.TBSCertList.RevokedCertificates {
		r.revoked[serialNumberOf(entry.SerialNumber)] = true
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
