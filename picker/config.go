package picker

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/serviceconfig"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/login"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// Config is the policy's part of a service config.
type Config struct {
	serviceconfig.LoadBalancingConfig `json:"-"`

	Shims          map[string]string `json:"shims,omitempty"`          // shim addresses by endpoint, see [prober.Endpoint]
	Identity       string            `json:"identity,omitempty"`       // equal for equal TLS settings, see [prober.Config]
	Nearest        bool              `json:"nearest,omitempty"`        // serializable reads and watches go to the nearest members
	Discovery      discovery.Mode    `json:"discovery,omitempty"`      // when members other than the endpoints are used
	StallTolerance time.Duration     `json:"stallTolerance,omitempty"` // see [prober.Config]
	Binding        uint64            `json:"binding,omitempty"`        // set by [Config.Bind]
}

// channelConfig is a parsed Config. gRPC parses one for each channel and keeps it while the channel
// is idle, so it also holds what has to outlast a policy.
type channelConfig struct {
	Config
	logger      *slog.Logger
	credentials login.Credentials // of the binding
	// targeted is set for the channels of clientv3's Dial, Status, Defragment and HashKV. They stay
	// on their endpoint, and are not reported as clients.
	targeted       bool
	hasManyCallers bool          // as in the gateway
	broken         compat.Broken // none for a proxy, which does not use clientv3

	wasIdle  atomic.Bool // gRPC has closed a policy of this channel
	firstUse sync.Once
	path     login.Path  // set by firstUse
	login    login.Login // set by firstUse, and replaced with the endpoints
}

// ParseConfig implements balancer.ConfigParser.
func (builder) ParseConfig(js json.RawMessage) (serviceconfig.LoadBalancingConfig, error) {
	// Dial uses the target and the options of the client's main channel, possibly with the same
	// endpoint, and either channel may connect first. Only the call stack tells them apart.
	c := &channelConfig{targeted: compat.IsTargetedDial()}
	if err := json.Unmarshal(js, &c.Config); err != nil {
		return nil, fmt.Errorf("%s: %w", Name, err)
	}
	if c.StallTolerance < 0 {
		return nil, fmt.Errorf("%s: the stall tolerance %v is negative: use 0 for the default of %v", Name, c.StallTolerance, prober.DefaultStallTolerance)
	}
	b := bindings.Load(c.Binding)
	if b != nil {
		b.parsed.Store(true)
		c.logger, c.credentials, c.hasManyCallers = b.logger, b.credentials, b.isProxy
	}
	if b == nil || !b.isProxy {
		c.broken = compat.Check()
	}
	if !c.broken.AllowsDiscovery() {
		c.Discovery = discovery.Off
	}
	return c, nil
}
