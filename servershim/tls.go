package servershim

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
)

// TLS names PEM files. All are read again for each connection, so that they can be renewed.
type TLS struct{ CA, Cert, Key string }

func (f TLS) info() transport.TLSInfo {
	return transport.TLSInfo{TrustedCAFile: f.CA, CertFile: f.Cert, KeyFile: f.Key}
}

// serverCredentials are plain text without files.
func (f TLS) serverCredentials() (credentials.TransportCredentials, error) {
	if f == (TLS{}) {
		return insecure.NewCredentials(), nil
	}
	if f.Cert == "" || f.Key == "" {
		return nil, errors.New("TLS towards clients needs both --cert-file and --key-file")
	}
	if _, err := f.info().ServerConfig(); err != nil {
		return nil, fmt.Errorf("--cert-file, --key-file, --trusted-ca-file: %w", err)
	}
	return credentials.NewTLS(&tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return f.info().ServerConfig() },
	}), nil
}

// Dial returns a connection to a client URL of etcd, or to another port on that host. It waits for
// nothing, and is made anew within a second or two. Without a scheme the URL is https if there are files.
func (f TLS) Dial(endpoint, port string) (*grpc.ClientConn, error) {
	endpoint = strings.TrimSpace(endpoint) // as in "a:2379, b:2379"
	if !strings.Contains(endpoint, "://") {
		scheme := "http://"
		if f != (TLS{}) {
			scheme = "https://"
		}
		endpoint = scheme + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, fmt.Errorf("%s: want one client URL of etcd, such as http://127.0.0.1:2379", endpoint)
	}
	target := url.URL{Scheme: "dns", Path: "/" + u.Host} // escapes the zone of an IPv6 address
	switch u.Scheme {
	case "http", "https":
		if _, err := strconv.ParseUint(u.Port(), 10, 16); err != nil || u.Hostname() == "" || strings.Contains(u.Host, ",") {
			return nil, fmt.Errorf("%s: want one host and port, such as http://127.0.0.1:2379", endpoint)
		}
		if port != "" {
			target.Path = "/" + net.JoinHostPort(u.Hostname(), port)
		}
	case "unix", "unixs":
		target = url.URL{Scheme: "unix", Opaque: u.Host + u.Path}
	default:
		return nil, fmt.Errorf("%s: want http, https, unix or unixs", endpoint)
	}
	creds, err := f.ClientCredentials(strings.HasSuffix(u.Scheme, "s"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", endpoint, err)
	}
	return grpc.NewClient(target.String(), grpc.WithTransportCredentials(creds), grpc.WithNoProxy(), grpc.WithDisableServiceConfig(),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: time.Second,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}))
}

// ClientCredentials are plain text unless secure.
func (f TLS) ClientCredentials(secure bool) (credentials.TransportCredentials, error) {
	switch {
	case !secure && f != (TLS{}):
		return nil, errors.New("plain text, but --cacert or --cert is given: write https")
	case !secure:
		return insecure.NewCredentials(), nil
	case (f.Cert == "") != (f.Key == ""):
		return nil, errors.New("--cert and --key belong together: give both or none")
	}
	cfg, err := f.info().ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("--cacert, --cert, --key: %w", err)
	}
	return &renewed{credentials.NewTLS(cfg), f}, nil
}

// renewed reads the files for each connection. The embedded credentials are those of the beginning.
type renewed struct {
	credentials.TransportCredentials
	files TLS
}

func (r *renewed) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	cfg, err := r.files.info().ClientConfig()
	if err != nil {
		return nil, nil, err
	}
	return credentials.NewTLS(cfg).ClientHandshake(ctx, authority, conn)
}

func (r *renewed) Clone() credentials.TransportCredentials { return r }
