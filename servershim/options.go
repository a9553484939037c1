package servershim

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/healthsvc"
)

const defaultElectionTimeout = time.Second

// Options configures a [Shim]. The zero value is valid, and selects the defaults.
type Options struct {
	// ElectionTimeout must match etcd's --election-timeout. The default is 1 s, as in etcd.
	ElectionTimeout time.Duration
	// Logger receives warnings and each change of the member's health. The default is [slog.Default].
	Logger *slog.Logger
	// Registerer is where the shim registers its metrics. By default, they are not registered. They are never
	// unregistered, and registering them twice panics, so give each shim its own registry. [Config.MetricsListen] serves
	// them either way.
	Registerer prometheus.Registerer

	// MoveSlowLeader transfers the leadership away from this member when its disk is persistently slower than that of a
	// healthy voter. It needs shims at the other members, and works with package inproc but not with your own [Source].
	// It is off by default.
	MoveSlowLeader bool
	// PeerShims is a comma-separated list of the addresses of the other members' shims, for Handover and
	// MoveSlowLeader. By default, an embedded shim looks for them at the members' client URLs. [Serve] tries the host of
	// each client URL at the port of [Config.Listen], at port 2378 and at the client port.
	PeerShims string
	// AllowDrain says which clients may drain the member. It replaces any policy that was set with
	// [healthsvc.Server.SetDrainPolicy]. The default is "local".
	AllowDrain healthsvc.DrainPolicy

	// Handover makes [Shim.Drain] first transfer the leadership, if this member has it, so that no write is dropped
	// when etcd stops. [Serve] does so when its context is done, for at most half of a non-zero [Config.DrainTime], towards
	// which the attempt counts. It has the same requirements as MoveSlowLeader, and is off by default.
	Handover bool
}

// Validate returns an error if a field is out of range. The error names the corresponding flag.
func (o Options) Validate() error {
	if o.ElectionTimeout < 0 {
		return fmt.Errorf("--election-timeout %v: want that of etcd", o.ElectionTimeout)
	}
	if err := o.AllowDrain.Validate(); err != nil {
		return fmt.Errorf("--allow-drain %w", err)
	}
	_, err := parsePeerShims(o.PeerShims)
	return err
}
