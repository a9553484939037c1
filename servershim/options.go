package servershim

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/healthsvc"
)

const (
	defaultElectionTimeout = time.Second
	minCheckInterval       = 10 * time.Millisecond
)

// Options of a [Shim]. The zero value works.
type Options struct {
	// ElectionTimeout is that of the cluster. Default: 1 s, as etcd's.
	ElectionTimeout time.Duration
	// Logger gets a line for each change. Default: slog.Default().
	Logger *slog.Logger
	// Registerer gets the metrics, and panics if it has them. Default: none.
	Registerer prometheus.Registerer

	// MoveSlowLeader transfers the leadership away from this member when its disk is persistently
	// slower than that of a healthy voter. It works in [Serve] and package inproc, not with other sources.
	MoveSlowLeader bool
	// PeerShims is a comma-separated list of the other members' shims, for Handover and MoveSlowLeader. It is
	// needed only if they do not answer at the members' client URLs.
	PeerShims string
	// AllowDrain says which clients may drain the member. It replaces the health server's policy.
	AllowDrain healthsvc.DrainPolicy

	// Interval is a fixed time between two quorum checks, from 10 ms to half of WindowFloor. It is
	// rounded to a multiple of [healthsvc.Beat]. Default: 100 ms, and longer where members are far apart.
	Interval time.Duration
	// WindowFloor is the least time for which a quorum check stays valid, at most ElectionTimeout.
	// Default: 250 ms, or 2.5 intervals if that is longer.
	WindowFloor time.Duration

	// Handover makes [Shim.Drain] first transfer the leadership, if this member has it, so that no write is
	// dropped when etcd stops. Like MoveSlowLeader, it needs shims at the other members, and does not
	// work with a [Source] of your own.
	Handover bool
}

// Validate returns an error if a field is out of range. The error names the corresponding flag.
func (o Options) Validate() error {
	if o.ElectionTimeout < 0 {
		return fmt.Errorf("--election-timeout %v: want that of etcd", o.ElectionTimeout)
	}
	election := cmp.Or(o.ElectionTimeout, defaultElectionTimeout)
	if outOfRange(o.WindowFloor, 2*minCheckInterval, election) {
		return fmt.Errorf("--window %v: want from %v to the election timeout, %v", o.WindowFloor, 2*minCheckInterval, election)
	}
	if longest := cmp.Or(o.WindowFloor, election) / 2; outOfRange(o.Interval, minCheckInterval, longest) {
		return fmt.Errorf("--proof-interval %v: want from %v to %v, half of --window or else of the election timeout",
			o.Interval, minCheckInterval, longest)
	}
	if err := o.AllowDrain.Validate(); err != nil {
		return fmt.Errorf("--allow-drain %w", err)
	}
	_, err := parsePeerShims(o.PeerShims)
	return err
}

// outOfRange is false for zero, which selects the default.
func outOfRange(d, lowest, highest time.Duration) bool { return d != 0 && (d < lowest || d > highest) }
