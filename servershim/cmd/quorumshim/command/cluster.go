package command

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

const (
	defaultTimeout = 2 * time.Second
	// maxEndpoints is far above the size of a cluster. Each endpoint takes three connections at once.
	maxEndpoints = 256
)

// clusterFlags are the flags with which status and drain reach the members and their shims.
type clusterFlags struct {
	connection connectionFlags
	endpoints  []string
	shimPort   string
	timeout    time.Duration

	hasDialTimeout bool          // A flag or a variable has set it.
	withoutEtcdctl *clusterFlags // Nil unless variables of etcdctl are in use that may be for another cluster.
}

// register also makes cmd fall back to etcdctl's environment.
func (c *clusterFlags) register(cmd *cobra.Command) {
	cmd.PersistentPreRunE = c.applyEnvironment
	f := cmd.Flags()
	c.connection.register(f, defaultTimeout)
	f.StringArrayVar(&c.endpoints, "endpoints", []string{defaultEndpoint}, "comma-separated client `URLs` of members")
	f.StringVar(&c.shimPort, "shim-port", endpoint.ShimPort, "`port` of the shims on the members' hosts")
	f.DurationVar(&c.timeout, "command-timeout", defaultTimeout, "timeout for a member's answer, and for connecting unless --dial-timeout is set")
}

func (c *clusterFlags) newClient(cmd *cobra.Command) (*admin.Client, error) {
	endpoints, err := endpoint.ParseList(c.endpoints...)
	if err != nil {
		return nil, fmt.Errorf("--endpoints: %w", err)
	}
	if len(endpoints) > maxEndpoints {
		return nil, fmt.Errorf("--endpoints lists %d endpoints: want at most %d", len(endpoints), maxEndpoints)
	}
	if port, err := strconv.ParseUint(c.shimPort, 10, 16); err != nil || port == 0 {
		return nil, fmt.Errorf("--shim-port %q: want a number from 1 to 65535", c.shimPort)
	}
	if c.timeout <= 0 {
		return nil, fmt.Errorf("--command-timeout %v: want more than 0", c.timeout)
	}
	if !c.hasDialTimeout {
		c.connection.dialTimeout = c.timeout
	}
	if err := c.connection.resolve(cmd); err != nil {
		return nil, err
	}
	return admin.New(admin.Config{
		Endpoints: endpoints,
		ShimPort:  c.shimPort,
		Dialer:    connect.Dialer{Source: connect.Files(c.connection.files).ForClient(), Timeout: c.connection.dialTimeout},
		User:      c.connection.user,
		Password:  c.connection.password,
		Timeout:   c.timeout,
	})
}
