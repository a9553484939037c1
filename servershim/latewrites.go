package servershim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/sockdiag"
)

const (
	peerScanInterval    = 250 * time.Millisecond // the least time between two looks at the peer connections
	peerRefreshInterval = 10 * time.Second       // between two member lists
	minPeerSilence      = 2 * time.Second        // Healthy peers are silent for up to 1.7 s.
)

// capabilityRemedy advises against setcap, because a unit with NoNewPrivileges, such as ours, ignores the capabilities of a file.
const capabilityRemedy = "run the shim on Linux with CAP_NET_ADMIN (in a systemd unit, with AmbientCapabilities=CAP_NET_ADMIN instead of setcap) " +
	"and a kernel with CONFIG_INET_DIAG_DESTROY, or give --drop-late-writes=false"

// errNoPeers means that the member has peers, but the shim does not see their connections.
var errNoPeers = errors.New("no peer is connected here")

// dropLateWrites resets the connections to partitioned peers, until ctx ends. Otherwise they would
// deliver abandoned writes when the network heals, over newer data.
//
// It waits until an election is over, because members forward writes to the old leader until then.
// The shims at both ends do this: etcd queues messages for a dead connection where no reset reaches them.
func (s *Shim) dropLateWrites(ctx context.Context, etcd *remote) {
	if err := sockdiag.CheckReset(); err != nil {
		s.warnings.set(lateWritesWarning(err, capabilityRemedy))
		return
	}
	silence := max(s.member.longestElection(), minPeerSilence)
	refresh := newRetrySchedule(peerScanInterval, peerRefreshInterval)
	var known peers
	var nextScan time.Time
	every(ctx, peerScanInterval, func() {
		began := time.Now()
		if began.Before(nextScan) {
			return
		}
		accepted, scanErr := known.scan()
		count, resetErr := known.resetLost(accepted, silence)
		scanErr = cmp.Or(scanErr, resetErr)
		if len(known.accepted) > 0 {
			// A scan walks all sockets of the host, so the next one waits until a peer could have become lost.
			nextScan = began.Add(timeUntilLost(accepted, silence))
		}
		if count > 0 {
			s.log.Info("peers are cut off: their connections are reset, so that buffered writes cannot arrive late", "connections", count,
				"event", "peers_reset")
		}
		// Without a quorum missing peers are no surprise, and a learner refuses to list members.
		if !refresh.due() || !s.state().Quorum {
			return
		}
		listed, listErr := listPeers(ctx, etcd, known.listTimeout())
		if ctx.Err() != nil {
			return
		}
		// The first list is followed by an early second pass, which reports on the first scan.
		refresh.record(listErr == nil && scanErr == nil && len(known.accepted) > 0)
		switch warning, certain := known.problem(listErr, scanErr); {
		case warning == nil:
			s.warnings.clear(healthsvc.CauseLateWrites)
		case certain:
			s.warnings.set(*warning)
		default:
			s.warnings.suspect(*warning, refresh)
		}
		if listErr == nil {
			known = listed
		}
	})
}

// problem returns the warning that the latest list and scan call for, or nil. It is certain if no restart explains it.
func (p peers) problem(listErr, scanErr error) (warning *healthsvc.Warning, certain bool) {
	switch {
	case listErr != nil && len(p.accepted) == 0:
		return new(listWarning(listErr)), status.Code(listErr) != codes.Unavailable
	case scanErr != nil:
		const remedy = "run the shim in etcd's network namespace, and let peers dial the port on which etcd listens"
		return new(lateWritesWarning(scanErr, remedy)), !errors.Is(scanErr, errNoPeers)
	}
	return nil, false
}

func lateWritesWarning(err error, remedy string) healthsvc.Warning {
	return healthsvc.Warning{Cause: healthsvc.CauseLateWrites, Detail: "late writes are not dropped: " + err.Error(), Remedy: remedy}
}

// peers selects the connections that the member has accepted from other members, and those that it has dialled.
type peers struct{ accepted, dialled []sockdiag.Ports }

// listTimeout leaves time for a login while no peer is known. Later it is short, because scans wait for the list.
func (p peers) listTimeout() time.Duration {
	if len(p.accepted) == 0 {
		return 20 * time.Second
	}
	return time.Second
}

func listWarning(err error) healthsvc.Warning {
	remedy := "check that etcdctl member list works at this member and shows TCP peer URLs"
	if membership.IsAuthError(err) {
		remedy = "give the shim a valid --user and password"
	}
	return lateWritesWarning(fmt.Errorf("list the peers: %s", membership.Explain(err)), remedy)
}

func listPeers(ctx context.Context, etcd *remote, timeout time.Duration) (peers, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	roster, err := etcd.Members(ctx)
	if err != nil {
		return peers{}, err
	}
	var p peers
	for _, m := range roster.Members {
		for _, url := range m.PeerURLs {
			peer, err := endpoint.Parse(url)
			if err != nil {
				return peers{}, fmt.Errorf("peer URL: %w", err)
			}
			port, err := strconv.ParseUint(peer.Port, 10, 16)
			if err != nil || port == 0 {
				return peers{}, fmt.Errorf("peer URL %s has no TCP port", url)
			}
			if m.ID == roster.Responder {
				p.accepted = append(p.accepted, sockdiag.Ports{Local: uint16(port)})
			} else {
				p.dialled = append(p.dialled, sockdiag.Ports{Remote: uint16(port)})
			}
		}
	}
	return p, nil
}

// scan returns the connections that the member has accepted from its peers.
func (p peers) scan() ([]sockdiag.Conn, error) {
	accepted, err := sockdiag.List(p.accepted...)
	if err == nil && len(accepted) == 0 && len(p.dialled) > 0 {
		return nil, errNoPeers
	}
	return accepted, err
}

// resetLost resets all connections to the peers that a scan shows to be silent for longer than limit.
func (p peers) resetLost(accepted []sockdiag.Conn, limit time.Duration) (count int, err error) {
	hosts := lost(accepted, limit)
	if len(hosts) == 0 {
		return 0, nil
	}
	dialled, err := sockdiag.List(p.dialled...)
	for _, c := range append(accepted, dialled...) {
		// Reset fails for a connection that has ended meanwhile.
		if slices.Contains(hosts, c.Host) && c.Reset() == nil {
			count++
		}
	}
	return count, err
}

// lost returns the hosts that owe an acknowledgment and have sent none for longer than limit. All
// connections of a host count together, because some are idle for seconds.
func lost(accepted []sockdiag.Conn, limit time.Duration) (hosts []netip.Addr) {
	for _, c := range accepted {
		heard := func(o sockdiag.Conn) bool { return o.Host == c.Host && o.Silent <= limit }
		if c.Pending && !slices.ContainsFunc(accepted, heard) {
			hosts = append(hosts, c.Host)
		}
	}
	return hosts
}

// timeUntilLost is how long it takes at least until lost returns a host.
func timeUntilLost(accepted []sockdiag.Conn, limit time.Duration) time.Duration {
	silences := make(map[netip.Addr]time.Duration)
	for _, c := range accepted {
		if silent, known := silences[c.Host]; !known || c.Silent < silent {
			silences[c.Host] = c.Silent
		}
	}
	wait := limit
	for _, silent := range silences {
		wait = min(wait, limit-silent)
	}
	return wait
}
