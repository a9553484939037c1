package servershim

import (
	"crypto/tls"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// TLS names PEM files. They are read again for each connection, so that they can be renewed.
type TLS struct{ CA, Cert, Key string }

// Dial returns a connection to a client URL of etcd or, if port is set, to that port on the same
// host. It does not wait for the connection. A URL without a scheme is https if f names a file.
func (f TLS) Dial(clientURL, port string) (*grpc.ClientConn, error) {
	e, err := endpoint.Parse(clientURL)
	if err != nil {
		return nil, err
	}
	if port != "" {
		e = e.WithPort(port)
	}
	return f.dialer(connect.DefaultTimeout).Dial(e)
}

// ClientCredentials returns the credentials of a client, which are plain text unless secure is set.
func (f TLS) ClientCredentials(secure bool) (credentials.TransportCredentials, error) {
	return connect.Files(f).ClientCredentials(secure)
}

func (f TLS) dialer(timeout time.Duration) connect.Dialer {
	return connect.Dialer{Files: connect.Files(f), Timeout: timeout}
}

func (f TLS) clientConfig() (*tls.Config, error) { return connect.Files(f).ClientConfig() }

func (f TLS) serverCredentials(restrictions *tls.Config) (credentials.TransportCredentials, error) {
	return connect.Files(f).ServerCredentials(restrictions)
}
