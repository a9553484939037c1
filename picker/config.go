package picker

import (
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/serviceconfig"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/login"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// Config configures the policy. Its JSON form is the value for [Name] in a gRPC service config.
type Config struct {
	// LoadBalancingConfig marks the type as a balancer's configuration for gRPC. Leave it nil.
	serviceconfig.LoadBalancingConfig `json:"-"`

	// Shims maps the address of a member, as gRPC dials it, to the address of its shim. Members without an entry use
	// the default of [prober.Endpoint.Shim].
	Shims map[string]string `json:"shims,omitempty"`
	// Identity is a label for the channel's TLS settings, which lets channels share their quorum checks. Use the same
	// value only for the same settings. It is empty by default.
	Identity string `json:"identity,omitempty"`
	// Nearest sends watches and serializable reads only to the members with the lowest round-trip times. By default
	// they are spread over all usable members.
	Nearest bool `json:"nearest,omitempty"`
	// Discovery selects when the policy uses members that are not listed as endpoints. The default is [discovery.Auto].
	Discovery discovery.Mode `json:"discovery,omitempty"`
	// StallTolerance is how long a member may fail its quorum checks before it is ejected, see
	// [prober.Config.StallTolerance]. Zero means 400 ms, and a negative value is invalid.
	StallTolerance time.Duration `json:"stallTolerance,omitempty"`
	// CheckInterval is how often a healthy member that carries a stream is checked while no call is late. Zero means two
	// to four times a second, depending on the channel's calls. [prober.ValidateCheckInterval] has the valid range.
	CheckInterval time.Duration `json:"checkInterval,omitempty"`
	// PasswordSource takes the place of the password that is given to [Config.BindProxy], and is asked before each login.
	// Set it before you call that method, because it is not part of the JSON form.
	PasswordSource membership.PasswordSource `json:"-"`
	// Binding refers to the logger and credentials that were given to [Config.Bind] or [Config.BindProxy]. Only those
	// methods should set it. Zero means that there are none.
	Binding uint64 `json:"binding,omitempty"`
}

// channelConfig is a parsed Config, together with its binding. gRPC parses one for each channel. When the channel is idle,
// gRPC closes the policy but keeps the config, so this also holds the state that has to outlast a policy.
type channelConfig struct {
	Config
	// These come from the binding, and have their defaults if there is none.
	logs        loggers
	credentials login.Credentials
	options     send.Options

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
