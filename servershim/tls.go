package servershim

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// TLS holds the paths of the PEM files of a TLS client or server. The files are read again for each new connection,
// so certificates can be renewed without a restart. While a file is unusable, its last good content stays in use.
type TLS struct {
	// CA is the file with the CAs that verify the other side. If it is empty, a client uses the system's CAs, and a
	// server does not require client certificates.
	CA string
	// Cert is the file with the certificate to present. It is optional for a client.
	Cert string
	// Key is the file with the unencrypted private key for Cert.
	Key string
}

// Dial returns a gRPC connection to etcd's clientURL or, if port is not empty, to that port on the same host, such
// as the shim's "2378". Like [grpc.NewClient], it does not wait for the connection. An address without a scheme
// uses TLS if any field of f is set.
func (f TLS) Dial(clientURL, port string) (*grpc.ClientConn, error) {
	e, err := endpoint.Parse(clientURL)
	if err != nil {
		return nil, err
	}
	if port != "" {
		e = e.WithPort(port)
	}
	return connect.Dialer{Source: f.forClient()}.Dial(e)
}

// ClientCredentials returns the transport credentials for a gRPC client. If secure is true, they use TLS with the
// files of f. Otherwise they use plain text, and it is an error if f names a file.
func (f TLS) ClientCredentials(secure bool) (credentials.TransportCredentials, error) {
	return f.forClient().ClientCredentials(secure)
}

func (f TLS) forClient() connect.Source { return connect.Files(f).ForClient() }
