package conns

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v4"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// identifyTimeout limits one attempt to identify the peer, and maxIdentifyBackoff the pause before the next.
	identifyTimeout, maxIdentifyBackoff = 3 * time.Second, 2 * time.Second
	// lookupTimeout keeps a slow DNS server from holding up a new connection. After it, the address counts as still valid.
	lookupTimeout = 200 * time.Millisecond
)

var errStaleRecord = errors.New("the name no longer resolves to this address")

// identification finds out the cluster ID and the member ID of the peer on one data connection. Its goroutine retries
// until it has them, or until the connection ends.
type identification struct {
	cancel context.CancelFunc
	// dnsRecord is the endpoint of the connection if that may be used only while its server name resolves to its address.
	// Otherwise it is zero.
	dnsRecord prober.Endpoint
	// fallback is the address of the connection if that is a shared endpoint, and cluster is where it should lead. If it
	// leads elsewhere, records are what its name resolves to. They are set before peer.
	fallback string
	cluster  membership.ID
	records  []netip.Addr
	// peer is the result of the latest attempt: nil before the first has ended, and without IDs if it has failed.
	peer atomic.Pointer[membership.Report]
}

// startIdentifying begins the identification of a slot's current connection, which must be ready.
//
// clientv3 adds its token to every call on a connection. So if an advertised address has passed to another server, that
// server sees the client's token in the call that detects this.
func (set *Set) startIdentifying(s *slot) {
	ctx, cancel := context.WithCancel(context.Background())
	identity, ready := &identification{cancel: cancel}, s.state.Picker
	if s.origin == originDiscovered && set.options.RecheckDNS {
		identity.dnsRecord = s.endpoint
	}
	if s.origin == originFallback && slices.ContainsFunc(set.slots, (*slot).isAtOwnIP) {
		identity.fallback, identity.cluster = s.endpoint.Address, set.adoption.cluster
	}
	s.identity = identity
	set.background.Go(func() {
		callDirectly(ready, func(conn grpc.ClientConnInterface) { identity.run(ctx, conn, set.onChange) })
	})
}

// result returns what the latest attempt has found, and whether any attempt has ended yet. The receiver may be nil.
func (i *identification) result() (peer membership.Report, attempted bool) {
	if i == nil || i.peer.Load() == nil {
		return membership.Report{}, false
	}
	return *i.peer.Load(), true
}

// run asks the peer for its IDs until it responds or ctx ends, and calls onResult after each attempt.
func (i *identification) run(ctx context.Context, conn grpc.ClientConnInterface, onResult func()) {
	delays := backoff.NewExponentialBackOff(backoff.WithMaxInterval(maxIdentifyBackoff), backoff.WithMaxElapsedTime(0))
	_ = backoff.Retry(func() error {
		if isStaleRecord(ctx, i.dnsRecord) {
			return errStaleRecord
		}
		attempt, cancel := context.WithTimeout(ctx, identifyTimeout)
		defer cancel()
		call := inflight.NewCall(forAnyPeer(attempt), rpc.Request{Kind: rpc.Check}) // So it is ended if its token is held.
		peer, err := membership.Identify(call, conn)
		call.NoteResult(err)
		if err == nil && i.fallback != "" && peer.Cluster != i.cluster {
			i.records = lookUp(ctx, i.fallback)
		}
		i.peer.Store(&peer)
		onResult()
		return err
	}, backoff.WithContext(delays, ctx))
}

// isStaleRecord reports whether the server name of an endpoint no longer resolves to the endpoint's IP address.
//
// The official client looks the name up for each new connection, so we do too. Discovery's lookup can be older, and the IDs
// would not show that the name now points to another cluster: two installations of one manifest have the same IDs.
func isStaleRecord(ctx context.Context, e prober.Endpoint) bool {
	if _, err := netip.ParseAddrPort(e.Address); err != nil {
		return false
	}
	current := lookUp(ctx, e.ServerName)
	return current != nil && !isAmong(e.Address, current)
}

// resolvedTo reports whether the name of a shared endpoint had an address when it turned out to lead to another cluster.
func (i *identification) resolvedTo(address string) bool { return isAmong(address, i.records) }

// lookUp returns the IP addresses of the host in a host:port, or nil if it cannot tell them in time.
func lookUp(ctx context.Context, hostPort string) []netip.Addr {
	name, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	records, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	return records
}

func isAmong(address string, records []netip.Addr) bool {
	parsed, err := netip.ParseAddrPort(address)
	return err == nil && slices.ContainsFunc(records, func(ip netip.Addr) bool { return ip.Unmap() == parsed.Addr().Unmap() })
}
