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

// Files names PEM files.
type Files struct{ CA, Cert, Key string }

// Source makes TLS configurations from files. It reads those again for each connection, and keeps the last good content of
// each. Its copies share that content. The zero value has no files.
type Source struct {
	files Files
	side  side
	ca    *renewable[authorities]
	pair  *renewable[keyPair]
	crl   *renewable[revocations]
}

// side has the words for the messages about a [Source].
type side struct {
	caFlag, certFlag string
	consequence      string // What an expired certificate or CA causes.
}

var (
	clientSide = side{caFlag: "--cacert", certFlag: "--cert", consequence: "open connections to etcd still work, but each member that restarts becomes unreachable"}
	serverSide = side{caFlag: "--trusted-ca-file", certFlag: "--cert-file", consequence: "connected clients still work, but no client can connect anew"}
)

// ForClient returns the source for connections to members and shims. It reads no file yet.
func (f Files) ForClient() Source {
	return f.source(clientSide)
}

// ForServer returns the source for a listener, which refuses the clients that crlFile revokes. That path may be empty.
// It reads no file yet.
func (f Files) ForServer(crlFile string) Source {
	s := f.source(serverSide)
	s.crl = crlFormat.at(crlFile)
	return s
}

func (f Files) source(of side) Source {
	return Source{files: f, side: of, ca: caFormat.at(f.CA), pair: keyPairFormat.at(f.Cert, f.Key)}
}

// HasFiles reports whether s names a certificate, a key or a CA.
func (s Source) HasFiles() bool { return s.files != Files{} }

// ClientConfig returns the TLS configuration of a client.
func (s Source) ClientConfig() (*tls.Config, error) {
	trusted, err := s.ca.current()
	if err != nil {
		return nil, err
	}
	pair, err := s.pair.current()
	if err != nil {
		return nil, err
	}
	cfg := &tls.Config{RootCAs: trusted.certPool(), MinVersion: tls.VersionTLS12}
	if pair != nil {
		// The certificate is sent even if the server asks for another CA, so that its alert names the cause.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair.Certificate, nil }
	}
	return cfg, nil
}

// handshakeConfig requires client certificates if there is a CA, as etcd does.
func (s Source) handshakeConfig(restrictions *tls.Config) (*tls.Config, error) {
	pair, pairErr := s.pair.current()
	trusted, caErr := s.ca.current()
	err := cmp.Or(pairErr, caErr)
	if err != nil {
		return nil, fmt.Errorf("--cert-file, --key-file, --trusted-ca-file: %w", err)
	}
	revoked, err := s.crl.current()
	if err != nil {
		return nil, fmt.Errorf("--client-crl-file: %w", err)
	}
	cfg := cmp.Or(restrictions.Clone(), new(tls.Config))
	cfg.Certificates = []tls.Certificate{pair.Certificate}
	cfg.NextProtos = []string{"h2"}
	cfg.MinVersion = max(cfg.MinVersion, tls.VersionTLS12)
	cfg.ClientCAs = trusted.certPool()
	if trusted != nil {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if revoked != nil {
		cfg.VerifyConnection = refusingRevoked(revoked, cfg.VerifyConnection) // This hook also runs for resumed sessions.
	}
	return cfg, nil
}

type verifier = func(tls.ConnectionState) error

// refusingRevoked adds the check of a CRL to next, which may be nil.
func refusingRevoked(revoked *revocations, next verifier) verifier {
	return func(state tls.ConnectionState) error {
		err := revoked.check(state.PeerCertificates)
		if err != nil || next == nil {
			return err
		}
		return next(state)
	}
}

// ServerCredentials returns the credentials of a server, which are plain text without files.
// The files are added to a copy of restrictions, which may be nil.
func (s Source) ServerCredentials(restrictions *tls.Config) (credentials.TransportCredentials, error) {
	config, err := s.ServerConfig(restrictions)
	switch {
	case err != nil:
		return nil, err
	case config == nil:
		return insecure.NewCredentials(), nil
	}
	return credentials.NewTLS(config), nil
}

// ServerConfig is like [Source.ServerCredentials], and returns nil for plain text.
func (s Source) ServerConfig(restrictions *tls.Config) (*tls.Config, error) {
	if s.crl != nil && s.ca == nil {
		return nil, errors.New("--client-crl-file has no effect unless clients need certificates: give their CA as --trusted-ca-file")
	}
	if !s.HasFiles() && restrictions == nil {
		return nil, nil
	}
	if s.files.Cert == "" || s.files.Key == "" {
		return nil, errors.New("serving TLS needs both --cert-file and --key-file")
	}
	first, err := s.handshakeConfig(nil)
	if err != nil {
		return nil, err
	}
	reload := func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.handshakeConfig(restrictions) }
	// The handshake uses only what reload returns. ClientAuth tells the caller whether that requires client certificates.
	return &tls.Config{GetConfigForClient: reload, ClientAuth: first.ClientAuth}, nil
}

// ClientCredentials returns the credentials of a client, which are plain text unless secure is set.
func (s Source) ClientCredentials(secure bool) (credentials.TransportCredentials, error) {
	switch {
	case !secure && s.HasFiles():
		return nil, errors.New("plain text, but --cacert or --cert is given: write https")
	case !secure:
		return insecure.NewCredentials(), nil
	case (s.files.Cert == "") != (s.files.Key == ""):
		return nil, errors.New("--cert and --key belong together: give both or none")
	}
	cfg, err := s.ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("--cacert, --cert, --key: %w", err)
	}
	return &reloadingCredentials{credentials.NewTLS(cfg), s}, nil
}

// reloadingCredentials reads the files for each handshake.
type reloadingCredentials struct {
	credentials.TransportCredentials
	source Source
}

func (r *reloadingCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	cfg, err := r.source.ClientConfig()
	if err != nil {
		return nil, nil, err
	}
	return credentials.NewTLS(cfg).ClientHandshake(ctx, authority, conn)
}

func (r *reloadingCredentials) Clone() credentials.TransportCredentials { return r }
