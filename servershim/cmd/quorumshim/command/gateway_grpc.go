package command

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/client/gateway"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// grpcFlags are the flags of the gateway's gRPC mode. Those for TLS have the names that serve uses.
type grpcFlags struct {
	enabled            bool
	server             connect.Files
	policy             tlsPolicyFlags
	lendCertificate    bool
	advertiseClientURL string
	maxRequestBytes    int
}

func (g *grpcFlags) register(f *pflag.FlagSet) {
	f.BoolVar(&g.enabled, "grpc", true, "forward each gRPC or JSON call; --grpc=false relays TCP instead, and an explicit --grpc also allows plain text for members with TLS")
	f.StringVar(&g.server.Cert, "cert-file", "", "serve TLS with this certificate `file` (default: plain text)")
	f.StringVar(&g.server.Key, "key-file", "", "private key `file` for --cert-file")
	f.StringVar(&g.server.CA, "trusted-ca-file", "", "with --cert-file, require client certificates signed by a CA in this `file`; with --grpc=false, an alias of --cacert, as in 'etcd gateway'")
	g.policy.register(f)
	f.BoolVar(&g.lendCertificate, "lend-certificate", false, "together with --grpc, give every client the permissions that --cert has in etcd")
	f.StringVar(&g.advertiseClientURL, "advertise-client-url", "", "in the gRPC mode, replace the client URLs in etcd's member list with this `URL`, which needs a port; that keeps clients with AutoSync on the gateway, but hides dead members from etcdctl; 'auto' means the gateway's listen address, and a comma-separated list of URLs names several gateways")
	f.IntVar(&g.maxRequestBytes, "max-request-bytes", 0, "in the gRPC mode, refuse requests of more than this `number` of bytes (default: 16 MiB)")
}

// serverSource has no files for the relay, which ignores variables that are meant for a shim.
func (g *grpcFlags) serverSource() connect.Source {
	if !g.enabled {
		return connect.Source{}
	}
	return g.server.ForServer(g.policy.crlFile)
}

// config returns nil for the relay. member holds the files for the connections to etcd.
func (g *grpcFlags) config(flags *pflag.FlagSet, member connect.Files, sources gatewaySources, secure bool) (*gateway.GRPCConfig, error) {
	if !g.enabled {
		return nil, refuseGRPCFlags(flags)
	}
	if err := g.checkLending(member); err != nil {
		return nil, err
	}
	restrictions, err := g.policy.restrictions()
	if err != nil {
		return nil, err
	}
	if restrictions != nil && g.server.Cert == "" {
		return nil, errors.New("--tls-min-version, --tls-max-version and --listen-cipher-suites restrict the gateway's clients, which use plain text: give --cert-file and --key-file")
	}
	serverTLS, err := sources.server.ServerConfig(restrictions)
	if err != nil {
		return nil, err
	}
	c := &gateway.GRPCConfig{
		ServerTLS: serverTLS, AllowPlainText: flags.Changed("grpc"), LendCertificate: g.lendCertificate,
		AdvertiseClientURL: g.advertiseClientURL, MaxRequestBytes: g.maxRequestBytes,
	}
	if secure {
		c.MemberTLS = sources.member.ClientConfig
	}
	return c, nil
}

// grpcOnlyFlags have no effect on the relay.
var grpcOnlyFlags = append([]string{"cert-file", "key-file", "lend-certificate", "advertise-client-url", "max-request-bytes"}, tlsPolicyFlagNames...)

// refuseGRPCFlags ignores variables, which may be meant for a shim.
func refuseGRPCFlags(flags *pflag.FlagSet) error {
	for _, name := range grpcOnlyFlags {
		if flag := flags.Lookup(name); isInEffect(flag) && !ownEnvironment.hasSet(flag) {
			return fmt.Errorf("--%s has no effect on the TCP relay: remove either it or --grpc=false", name)
		}
	}
	return nil
}

// logLending names the etcd user that clients become. It warns if they need no certificate of their own for that.
func (g *grpcFlags) logLending(log *slog.Logger, member connect.Files) error {
	if !g.enabled || member.Cert == "" {
		return nil
	}
	chain, err := connect.ReadCertificates(member.Cert)
	if err != nil {
		return fmt.Errorf("--cert: %w", err)
	}
	log = log.With("common_name", chain[0].Subject.CommonName, "cert", member.Cert)
	if g.server.CA != "" {
		log.Info("lending the certificate to every client that --trusted-ca-file admits: a call without a token runs as the etcd user in its common name")
		return nil
	}
	log.Warn("lending the certificate to every local client: a call without a token runs as the etcd user in its common name",
		"remedy", "unless that is intended, lend a certificate that names no etcd user, or require client certificates with --trusted-ca-file")
	return nil
}

// checkLending makes sure that no client gains a permission by accident. etcd sees only the gateway's
// certificate: that admits the call, and its common name is the user of a call without a token.
func (g *grpcFlags) checkLending(member connect.Files) error {
	switch {
	case g.server.CA != "" && g.server.Cert == "":
		return fmt.Errorf("--trusted-ca-file %s: with --grpc it is the CA of the gateway's clients, and needs --cert-file and --key-file; give etcd's CA as --cacert", g.server.CA)
	case member.Cert != "" && !g.lendCertificate:
		return fmt.Errorf("--cert %s: with --grpc, every client would act with this certificate at etcd: use --grpc=false so that clients keep their own, or add --lend-certificate only if every client may have its permissions", member.Cert)
	case member.Cert == "" && g.lendCertificate:
		return errors.New("--lend-certificate: there is no certificate to lend: give --cert and --key with https endpoints, or remove it")
	}
	return nil
}
