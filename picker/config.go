package picker

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/serviceconfig"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/login"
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

// channelConfig is a parsed Config, together with its binding. gRPC parses one for each channel. When the channel is idle,
// gRPC closes the policy but keeps the config, so this also holds the state that has to outlast a policy.
type channelConfig struct {
	Config
	// These come from the binding, and are zero if there is none.
	logger      *slog.Logger
	credentials login.Credentials
	isGateway   bool

	// targeted is set for the extra channels that clientv3 opens for Dial, Status, Defragment and HashKV. Their calls are
	// meant for one endpoint and must stay there. They are not reported as clients.
	targeted bool
	// broken lists the assumptions about clientv3 that do not hold. It is empty for the gateway, which does not use clientv3.
	broken compat.Broken

	wasIdle  atomic.Bool // gRPC has closed an earlier policy of this channel.
	firstUse sync.Once   // It sets the following fields when the channel's first policy gets its first endpoints.
	path     login.Path
	login    login.Login // It is replaced whenever the endpoints change.
}
