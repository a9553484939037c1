package conns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

var errNoAddresses = errors.New("quorumwise: the client has no endpoint: give it at least one")

// Options are the settings of a channel that concern its connections.
type Options struct {
	// RecheckDNS is set in the default mode of discovery, in which discovered addresses can come from the DNS records of an
	// endpoint. A new connection is then not used if a lookup shows that the name has lost its address.
	RecheckDNS bool
}

// Set holds the data connections of one policy: those to the client's endpoints, and those to the members that discovery
// has found behind them. It is not safe for concurrent use.
type Set struct {
	connector connector
	// onChange asks the policy for another step. It does not block, and any goroutine may call it.
	onChange func()
	// background counts the goroutines that make calls of our own on a connection. Close waits for them.
	background sync.WaitGroup
	lifetime   context.Context // It ends when Close is called.
	markClosed context.CancelFunc

	options    Options
	given      []prober.Endpoint                 // The client's endpoints, sorted by address.
	attributes map[string]*attributes.Attributes // What the resolver has attached to each given address.
	resolveErr error                             // The error that calls get while there is no endpoint.

	// listedFirst is the address that came first in the client's list. It stays for as long as it is listed, because a
	// resolver can return the same addresses in another order each time.
	listedFirst string

	// first is nil unless this set is a further one, see [Set.NewFurther].
	first    *Set
	adoption adoption
	members  []prober.Endpoint // The result of the latest call of Connect.
	slots    []*slot
	// hasRedialed is set once a connection or an attempt has failed. The next may reach another address than the prober's.
	hasRedialed   bool
	tokenExtended time.Time // When [Set.ExtendToken] last made its reads. It is zero while there is nothing to extend.
}

// NewSet returns an empty set that opens its subchannels on channel. The set calls onChange whenever something has
// happened that the next call of [Set.Observe] should take in. onChange must not block.
func NewSet(channel balancer.ClientConn, opts balancer.BuildOptions, onChange func()) *Set {
	set := &Set{connector: newConnector(channel, opts, onChange), onChange: onChange, resolveErr: errNoAddresses}
	set.lifetime, set.markClosed = context.WithCancel(context.Background())
	return set
}

// NewFurther returns an empty set for further connections to the same members. It takes the endpoints, and the decision about
// discovered members, from this set, which has to be updated first in each step.
func (set *Set) NewFurther() *Set {
	further := &Set{connector: set.connector, onChange: set.onChange, resolveErr: set.resolveErr, first: set}
	further.lifetime, further.markClosed = context.WithCancel(context.Background())
	further.hasRedialed = true // Its connections are newer than the prober's.
	return further
}

// SetEndpoints records the client's endpoints, and returns them sorted and without duplicates. The connections follow
// at the next call of [Set.Connect].
func (set *Set) SetEndpoints(resolved []resolver.Endpoint, options Options) []prober.Endpoint {
	set.options, set.given, set.attributes = options, nil, make(map[string]*attributes.Attributes)
	for _, endpoint := range resolved {
		for _, a := range endpoint.Addresses {
			a = withoutPassword(a)
			if _, duplicate := set.attributes[a.Addr]; !duplicate {
				set.given = append(set.given, prober.Endpoint{Address: a.Addr, ServerName: a.ServerName})
				set.attributes[a.Addr] = a.Attributes
			}
		}
	}
	_, isStillListed := set.attributes[set.listedFirst]
	if !isStillListed && len(set.given) > 0 {
		set.listedFirst = set.given[0].Address
	}
	slices.SortFunc(set.given, func(a, b prober.Endpoint) int { return cmp.Compare(a.Address, b.Address) })
	return set.given
}

// SetResolverError sets the error that calls get while the client has no endpoint.
func (set *Set) SetResolverError(err error) {
	set.resolveErr = fmt.Errorf("name resolver error: %w", err)
}

// Observe takes in the current state of each subchannel, reconnects those that have lost their connection, and decides
// whether the discovered members may be used. discovered is the ID of their cluster, or zero if discovery has found none.
//
// It reports whether the client has just turned out to be connected to another cluster, see [Set.Warnings].
func (set *Set) Observe(discovered membership.ID, wake *schedule.Schedule) (newMismatch bool) {
	for _, s := range set.slotsAndReplacements() {
		state := *s.sub.state.Load()
		if s.isReady() && state.Picker != s.state.Picker {
			s.conn.Changes.OnClose()
		}
		set.hasRedialed = set.hasRedialed || state == lostState || state.ConnectivityState == connectivity.TransientFailure
		if state == lostState {
			set.reconnect(s)
			continue
		}
		s.setState(state)
		// The peer matters for adopting discovered members, and for finding a connection that is astray.
		needsIdentity := discovered != 0 || set.hasRedialed && len(set.slots) > 1
		if needsIdentity && s.isReady() && s.identity == nil {
			set.startIdentifying(s)
		}
	}
	if set.first != nil {
		set.options = set.first.options
		set.given = set.first.given
		set.listedFirst = set.first.listedFirst
		set.attributes = set.first.attributes
		set.adoption = set.first.adoption
		return false
	}
	hadMismatch := set.adoption.hasMismatch()
	set.adoption = set.adoption.next(wake.Now, discovered, set.slots, wake)
	return set.adoption.hasMismatch() && !hadMismatch
}

// Connect opens and closes slots, so that there is one for each endpoint that discovery has found. While that result is
// not adopted, there is one for each given endpoint instead.
//
// It returns the endpoints that the prober should check. Those leave out the fallbacks, which lead to no particular member.
func (set *Set) Connect(found *discovery.Result) (members []prober.Endpoint) {
	if !set.adoption.accepted || found.Cluster != set.adoption.cluster {
		found = &discovery.Result{Endpoints: set.given}
	}
	var slots []*slot
	for _, endpoint := range found.Endpoints {
		if slices.Contains(set.given, endpoint) {
			slots = append(slots, set.slotFor(endpoint, originGiven))
		} else {
			slots = append(slots, set.slotFor(endpoint, originDiscovered))
		}
	}
	for _, endpoint := range found.Fallback {
		slots = append(slots, set.slotFor(endpoint, originFallback))
	}
	for _, s := range set.slots {
		if !slices.Contains(slots, s) {
			closeRemoved(s, slots)
		}
	}
	set.slots, set.members = slots, found.Endpoints
	return set.members
}

// closeRemoved closes a slot whose endpoint is no longer used. Its streams stay for a moment before they move, and they
// can be on any of the members. So the remaining slots are marked as in use, which has their members checked often.
func closeRemoved(removed *slot, remaining []*slot) {
	if removed.conn.Busy() {
		for _, other := range remaining {
			other.conn.NoteUse(time.Now(), inflight.Use{Unchecked: true})
		}
	}
	removed.close()
}

// Repair replaces the connections that have reached the wrong member through a load balancer, those that are astray, and
// those that have stopped responding.
func (set *Set) Repair(snapshot *prober.Snapshot, wake *schedule.Schedule) {
	set.redialPinned(wake.Now, snapshot, wake)
	set.findStrays(snapshot, wake)
	set.checkLiveness(wake.Now, snapshot, wake)
	set.findStrays(snapshot, wake) // A replacement that has just taken over can be astray too.
}

// Close shuts all subchannels down, and waits for the set's goroutines.
func (set *Set) Close() {
	set.markClosed()
	for _, s := range set.slots {
		s.close()
	}
	if set.first == nil { // Further sets use its detector.
		set.connector.creds.tokens.Close()
	}
	set.background.Wait()
}

// slotFor returns the slot for an endpoint with its origin set, and creates the slot if there is none.
func (set *Set) slotFor(endpoint prober.Endpoint, o origin) *slot {
	// Only discovery sets these fields. Ignoring them keeps the connection when clientv3's Sync turns a discovered
	// address into a given one.
	endpoint.Cluster, endpoint.Shim = 0, ""
	for _, s := range set.slots {
		if s.endpoint == endpoint {
			s.origin = o
			return s
		}
	}
	return set.newSlot(endpoint, o)
}

func (set *Set) newSlot(endpoint prober.Endpoint, o origin) *slot {
	s := &slot{conn: &inflight.Conn{Address: endpoint.Address, OnUse: set.onChange}, endpoint: endpoint, origin: o}
	set.openSubConn(s)
	return s
}

// openSubConn gives a slot a new subchannel. The caller has to dispose of any previous one.
func (set *Set) openSubConn(s *slot) {
	s.setState(connectingState)
	address := resolver.Address{Addr: s.endpoint.Address, ServerName: s.endpoint.ServerName, Attributes: set.attributes[s.endpoint.Address]}
	s.sub = set.connector.open(address, s.conn)
}

// reconnect gives a slot its next connection, with a closed [guard] if that has to be verified.
//
// The slot keeps its subchannel, as in the official client, because gRPC's ResetConnectBackoff is not safe while subchannels
// come and go.
func (set *Set) reconnect(s *slot) {
	if s.origin != originGiven {
		s.sub.guard.Store(&guard{})
	}
	s.setState(connectingState)
	s.sub.state.Store(&connectingState)
	s.sub.sub.Connect()
}

// slotsAndReplacements returns the slots, followed by those that are being connected to replace a dead one.
func (set *Set) slotsAndReplacements() []*slot {
	all := slices.Clone(set.slots)
	for _, s := range set.slots {
		if s.replacement != nil {
			all = append(all, s.replacement)
		}
	}
	return all
}
