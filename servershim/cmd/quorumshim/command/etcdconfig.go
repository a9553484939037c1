package command

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdconfig"
)

// applyEtcdConfig takes each setting that no flag has given from etcd's configuration file:
//
//   - --etcd-endpoint comes from listen-client-urls, preferring https and an address that the certificate covers.
//   - --listen is port 2378 on each address of listen-client-urls.
//   - --cert-file, --key-file, --trusted-ca-file and --election-timeout are etcd's settings of the same names.
//   - --cert and --key are set if etcd requires them. They are client-cert-file and client-key-file, or else cert-file
//     and key-file, unless that certificate is only for servers.
//   - --cacert is trusted-ca-file or the system's CAs, whichever verifies cert-file, or else cert-file itself.
//   - --etcd-metrics-url comes from listen-metrics-urls, or else from listen-client-http-urls.
func applyEtcdConfig(c *servershim.Config, path string, flags *pflag.FlagSet) error {
	etcd, err := etcdconfig.Load(path)
	if err != nil {
		return err
	}
	warnOfAssumptions(c.Logger.With("file", path), etcd, flags)
	if err := applyEtcdURLs(c, etcd, flags); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	flagsRequireTLS := c.Server != servershim.TLS{}
	if err := applyCertificates(c, etcd, flags); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if !flags.Changed("listen") {
		if err := applyListen(c, etcd, etcdconfig.Transports{TLS: c.Server.Cert != "", PlainText: !flagsRequireTLS}); err != nil {
			return fmt.Errorf("%s: %w, or give --listen", path, err)
		}
	}
	if c.Server.Cert != "" {
		if c.ServerRestrictions, err = etcd.Restrictions(c.Server.CA != ""); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if c.Server.CA != "" {
		c.ClientCRLFile = etcd.ClientTLSInfo.CRLFile
	}
	if etcd.ElectionTimeout != "" && !flags.Changed("election-timeout") {
		if c.ElectionTimeout, err = parseElectionTimeout(etcd.ElectionTimeout); err != nil {
			return fmt.Errorf("%s: election-timeout %w", path, err)
		}
	}
	c.Logger.Info("read etcd's configuration", "file", path, "etcd-endpoint", c.EtcdEndpoint, "listen", c.Listen,
		"election-timeout", c.ElectionTimeout, "cacert", c.Client.CA, "cert", c.Client.Cert, "key", c.Client.Key,
		"cert-file", c.Server.Cert, "key-file", c.Server.Key, "trusted-ca-file", c.Server.CA, "client-crl-file", c.ClientCRLFile,
		"tls-restrictions", c.ServerRestrictions != nil)
	return nil
}

// warnOfAssumptions reports a file that lacks what the shim takes from it. Defaults may be right,
// but etcd may as well get its settings from a command line or a file that the shim does not see.
func warnOfAssumptions(log *slog.Logger, etcd etcdconfig.Config, flags *pflag.FlagSet) {
	if file := etcd.Origin.ConfigFile; file != "" {
		log = log.With("config-file", file)
	}
	if files := etcd.Origin.AbsentFiles; len(files) > 0 {
		log = log.With("absent-environment-files", strings.Join(files, ","))
	}
	if wrapper := etcd.Origin.Wrapper; wrapper != "" {
		log.Warn("etcd is started by a wrapper, which may add TLS restrictions or other settings that the shim does not see", "wrapper", wrapper,
			"remedy", "give a YAML or environment file with all of etcd's settings, or the shim may admit clients that etcd refuses")
	}
	flagsGiveAddresses := flags.Changed("etcd-endpoint") && flags.Changed("listen")
	switch url := etcd.AssumedURL(); {
	case url != "" && !flagsGiveAddresses:
		log.Warn("etcd's configuration has no listen-client-urls, so they are assumed", "assumed", url,
			"remedy", "give the file or systemd unit that sets them, or --etcd-endpoint and --listen")
	case etcd.IsEmpty():
		log.Warn("etcd's configuration has no setting that the shim uses",
			"remedy", "give the file or systemd unit with etcd's settings, or omit --etcd-config")
	}
}

func applyEtcdURLs(c *servershim.Config, etcd etcdconfig.Config, flags *pflag.FlagSet) (err error) {
	if !flags.Changed("etcd-endpoint") {
		member, err := etcd.Endpoint()
		if err != nil {
			return err
		}
		c.EtcdEndpoint = member.String()
	}
	if !flags.Changed("etcd-metrics-url") {
		c.EtcdMetricsURL, err = etcd.MetricsURL()
	}
	return err
}

func applyListen(c *servershim.Config, etcd etcdconfig.Config, offered etcdconfig.Transports) error {
	list, leftOut, err := etcd.ShimListen(offered)
	if err != nil {
		return err
	}
	c.Listen = cmp.Or(list, c.Listen)
	for _, url := range leftOut {
		c.Logger.Warn("clients of this URL of etcd cannot reach the shim, so they are not told of a drain", "url", url.String(),
			"remedy", "give those clients another of etcd's URLs, or choose the shim's addresses with --listen")
	}
	return nil
}

// applyCertificates reports the missing files of both directions at once.
func applyCertificates(c *servershim.Config, etcd etcdconfig.Config, flags *pflag.FlagSet) error {
	clientErr, serverErr := applyClientFiles(c, etcd), applyServerFiles(c, etcd, flags)
	if clientErr == nil && errors.Is(serverErr, etcdconfig.ErrPlainText) {
		return nil // The shim runs, and reports the warning no_tls.
	}
	return errors.Join(clientErr, serverErr)
}

func applyClientFiles(c *servershim.Config, etcd etcdconfig.Config) error {
	member, err := endpoint.Parse(c.EtcdEndpoint)
	if err != nil {
		return fmt.Errorf("--etcd-endpoint: %w", err)
	}
	if member.UsesTLS(etcd.ServesTLS()) {
		files, err := etcd.ClientFiles(connect.Files(c.Client))
		if err != nil {
			return err
		}
		member.Scheme = cmp.Or(member.Scheme, endpoint.HTTPS)
		c.Client = servershim.TLS(files)
	}
	c.EtcdEndpoint = member.String()
	return nil
}

func applyServerFiles(c *servershim.Config, etcd etcdconfig.Config, flags *pflag.FlagSet) error {
	// A flag wins even if it is empty: that turns TLS, or client certificates, off.
	isCleared := func(name string) bool { return flags.Changed(name) && flags.Lookup(name).Value.String() == "" }
	if isCleared("cert-file") {
		return nil
	}
	if isCleared("trusted-ca-file") {
		etcd.Security.TrustedCAFile, etcd.Security.ClientCertAuth = "", ""
	}
	files, err := etcd.ServerFiles(connect.Files(c.Server))
	c.Server = servershim.TLS(files)
	return err
}
