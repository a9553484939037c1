package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Files names PEM files. They are read again for each connection, so that they can be renewed.
type Files struct{ CA, Cert, Key string }

// ClientConfig returns the TLS configuration of a client, from the files as they are now.
func (f Files) ClientConfig() (*tls.Config, error) {
	roots, err := ReadPool(f.CA)
	if err != nil {
		return nil, err
	}
	cfg := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	if f.Cert == "" {
		return cfg, nil
	}
	pair, err := readKeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, err
	}
	// The certificate is sent even if the server asks for another CA, so that its alert names the cause.
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil }
	return cfg, nil
}

// serverConfig requires client certificates if there is a CA, as etcd does.
func (f Files) serverConfig(restrictions *tls.Config) (*tls.Config, error) {
	pair, err := readKeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, err
	}
	cfg := cmp.Or(restrictions.Clone(), new(tls.Config))
	cfg.Certificates, cfg.NextProtos = []tls.Certificate{*pair}, []string{"h2"}
	cfg.MinVersion = max(cfg.MinVersion, tls.VersionTLS12)
	if f.CA != "" {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if cfg.ClientCAs, err = ReadPool(f.CA); err != nil {
		return nil, err
	}
	return cfg, nil
}

// ServerCredentials returns the credentials of a server, which are plain text without files.
// The files are added to a copy of restrictions, which may be nil.
func (f Files) ServerCredentials(restrictions *tls.Config) (credentials.TransportCredentials, error) {
	config, err := f.ServerConfig(restrictions)
	switch {
	case err != nil:
		return nil, err
	case config == nil:
		return insecure.NewCredentials(), nil
	}
	return credentials.NewTLS(config), nil
}

// ServerConfig is like [Files.ServerCredentials], and returns nil for plain text.
func (f Files) ServerConfig(restrictions *tls.Config) (*tls.Config, error) {
	if f == (Files{}) && restrictions == nil {
		return nil, nil
	}
	if f.Cert == "" || f.Key == "" {
		return nil, errors.New("serving TLS needs both --cert-file and --key-file")
	}
	first, err := f.serverConfig(nil)
	if err != nil {
		return nil, fmt.Errorf("--cert-file, --key-file, --trusted-ca-file: %w", err)
	}
	reload := func(*tls.ClientHelloInfo) (*tls.Config, error) { return f.serverConfig(restrictions) }
	// The handshake uses only what reload returns. ClientAuth tells the caller whether that requires client certificates.
	return &tls.Config{GetConfigForClient: reload, ClientAuth: first.ClientAuth}, nil
}

// ClientCredentials returns the credentials of a client, which are plain text unless secure is set.
func (f Files) ClientCredentials(secure bool) (credentials.TransportCredentials, error) {
	switch {
	case !secure && f != (Files{}):
		return nil, errors.New("plain text, but --cacert or --cert is given: write https")
	case !secure:
		return insecure.NewCredentials(), nil
	case (f.Cert == "") != (f.Key == ""):
		return nil, errors.New("--cert and --key belong together: give both or none")
	}
	cfg, err := f.ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("--cacert, --cert, --key: %w", err)
	}
	return &reloadingCredentials{credentials.NewTLS(cfg), f}, nil
}

// reloadingCredentials reads the files for each handshake.
type reloadingCredentials struct {
	credentials.TransportCredentials
	files Files
}

func (r *reloadingCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	cfg, err := r.files.ClientConfig()
	if err != nil {
		return nil, nil, err
	}
	return credentials.NewTLS(cfg).ClientHandshake(ctx, authority, conn)
}

func (r *reloadingCredentials) Clone() credentials.TransportCredentials { return r }
