package command

// The commands that an operator runs beside etcdctl read its variables. Those may be left over from
// another cluster, and the rules in this file keep that harmless.

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
)

// The flags that mean the same in etcdctl.
var (
	etcdctlFlags      = []string{"endpoints", "dial-timeout", "command-timeout"}
	etcdctlTLSFlags   = []string{"cacert", "cert", "key"}
	etcdctlLoginFlags = []string{"user", "password"}
)

// localEndpoint is where this host's member is sought. Tests replace it.
var localEndpoint = defaultEndpoint

// applyEnvironment takes a flag from the command line, else from QUORUMSHIM_*, else from ETCDCTL_*.
func (c *clusterFlags) applyEnvironment(cmd *cobra.Command, _ []string) error {
	flags := cmd.Flags()
	if err := ownEnvironment.applyForUser(flags, flagNames(flags)); err != nil {
		return err
	}
	c.hasDialTimeout = flags.Changed("dial-timeout")
	own, mayBeLeftOver := *c, flags.Changed("endpoints") && !c.sharesEndpointWithEtcdctl()
	err := c.applyEtcdctl(cmd)
	c.hasDialTimeout = flags.Changed("dial-timeout")
	switch {
	case !mayBeLeftOver:
		return err
	case err != nil:
		*c = own
		ignoreEtcdctl(cmd, err)
	case c.connection != own.connection || c.timeout != own.timeout:
		c.withoutEtcdctl = &own
	}
	return nil
}

func (c *clusterFlags) applyEtcdctl(cmd *cobra.Command) error {
	flags := cmd.Flags()
	namesEndpoints := flags.Changed("endpoints")
	warnOfUnsupportedVariables(cmd)
	if err := etcdctlEnvironment.apply(flags, etcdctlFlags); err != nil {
		return err
	}
	if !c.hasPlainEndpoint(true) { // etcdctl, too, ignores its certificates for http URLs.
		if err := etcdctlEnvironment.apply(flags, etcdctlTLSFlags); err != nil {
			return err
		}
	}
	if namesEndpoints && etcdctlUsesTLS() && c.hasPlainEndpoint(c.connection.files != servershim.TLS{}) {
		if etcdctlEnvironment.hasAny(etcdctlLoginFlags) {
			warn(cmd, "ETCDCTL_USER and ETCDCTL_PASSWORD are ignored, because etcdctl uses TLS and --endpoints does not: write https, or give --user")
		}
		return nil
	}
	return etcdctlEnvironment.applyForUser(flags, etcdctlLoginFlags)
}

// etcdctlUsesTLS searches the text, so that one invalid endpoint does not hide the others' scheme.
func etcdctlUsesTLS() bool {
	endpoints := strings.ToLower(etcdctlEnvironment.value("endpoints"))
	return etcdctlEnvironment.hasAny(etcdctlTLSFlags) || strings.Contains(endpoints, "https:") || strings.Contains(endpoints, "unixs:")
}

func (c *clusterFlags) hasPlainEndpoint(tlsConfigured bool) bool {
	endpoints, _ := endpoint.ParseList(c.endpoints...) // An invalid list is reported when the command runs.
	return slices.ContainsFunc(endpoints, func(e endpoint.Endpoint) bool { return !e.UsesTLS(tlsConfigured) })
}

func (c *clusterFlags) sharesEndpointWithEtcdctl() bool {
	ours, _ := endpoint.ParseList(c.endpoints...)
	theirs, _ := endpoint.ParseList(etcdctlEnvironment.value("endpoints"))
	return slices.ContainsFunc(ours, func(e endpoint.Endpoint) bool {
		return slices.ContainsFunc(theirs, func(other endpoint.Endpoint) bool { return other.Key() == e.Key() })
	})
}

// client gives up variables that may be left over if the endpoints answer only without them. It
// has to try, because they may as well be for another member or address of the same cluster.
func (c *clusterFlags) client(cmd *cobra.Command) (*admin.Client, error) {
	client, err := c.newClient(cmd)
	if c.withoutEtcdctl == nil {
		return client, err
	}
	failure := err
	if err == nil {
		failure = client.Reach(cmd.Context())
	}
	if failure == nil || !c.withoutEtcdctl.answersWithoutLogin(cmd) {
		return client, err
	}
	ignoreEtcdctl(cmd, failure)
	return c.withoutEtcdctl.newClient(cmd)
}

func (c *clusterFlags) answersWithoutLogin(cmd *cobra.Command) bool {
	anonymous := *c
	anonymous.connection = connectionFlags{files: c.connection.files, dialTimeout: c.connection.dialTimeout}
	client, err := anonymous.newClient(cmd)
	return err == nil && client.Reach(cmd.Context()) == nil
}

func ignoreEtcdctl(cmd *cobra.Command, cause error) {
	warn(cmd, fmt.Sprintf("ETCDCTL_* variables are ignored, because --endpoints fails with them (%v): correct or unset them", cause))
	for _, name := range flagNames(cmd.Flags()) {
		if flag := cmd.Flag(name); etcdctlEnvironment.hasSet(flag) {
			delete(flag.Annotations, sourceAnnotation)
		}
	}
}

// requireLocalCluster fails if ETCDCTL_ENDPOINTS has led away from the cluster of this host, where
// the maintenance will run.
func requireLocalCluster(cmd *cobra.Command, client *admin.Client) error {
	if !etcdctlEnvironment.hasSet(cmd.Flag("endpoints")) {
		return nil
	}
	local, err := endpoint.Parse(localEndpoint)
	if err != nil {
		return err
	}
	const remedy = "name the cluster that you mean with --endpoints"
	switch err := client.CompareWithLocal(cmd.Context(), local); {
	case errors.Is(err, admin.ErrUnidentified):
		// The member may hang, which is a reason to restart it.
		warn(cmd, fmt.Sprintf("%v; if ETCDCTL_ENDPOINTS is for another one, %s", err, remedy))
		return nil
	case errors.As(err, new(admin.DegradedError)):
		return fmt.Errorf("ETCDCTL_ENDPOINTS leads to %w: %s", err, remedy)
	default:
		return err
	}
}

// warnOfUnsupportedVariables explains why etcdctl may reach a cluster that we do not.
func warnOfUnsupportedVariables(cmd *cobra.Command) {
	for _, setting := range []struct{ flag, defaultValue, remedy string }{
		{"discovery-srv", "", "list the members with --endpoints"},
		{"insecure-skip-tls-verify", "false", "certificates are always verified, so give --cacert"},
		{"insecure-transport", "true", "write https in the endpoints"},
	} {
		if value := etcdctlEnvironment.value(setting.flag); value != "" && value != setting.defaultValue {
			warn(cmd, etcdctlEnvironment.variable(setting.flag)+" is ignored: "+setting.remedy)
		}
	}
}
