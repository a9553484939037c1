// Package heldtoken is for the picker, and turns a token that a member holds into one that it rejects.
//
// etcd's simple token is "PREFIX.INDEX". A member *holds* every call with it until it has applied that raft index, and only
// then looks the token up. A restore from a snapshot starts the index anew, so an older token can be held for weeks before
// it is rejected. Clients log in after a rejection, and our streams know what to do with one, so all that they lack is to
// get it in time.
//
// One rule covers all calls and streams:
//
//  1. If a call with a simple token has had no response for overdueAfter, its member is probed (probe.go).
//  2. If the member holds the token, the calls that wait with it are ended (conn.go).
//  3. On that connection, later calls carry voidToken in its place. So etcd itself rejects them, in the form that each RPC
//     has for that, and still serves those for which it needs no token.
//
// A finding applies to one connection only, because the same token can be valid at a member of another cluster.
package heldtoken

import (
	"context"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// Direct lets f make calls on one subchannel, past all interceptors.
type Direct func(f func(grpc.ClientConnInterface))

// FreeStreams returns how many further calls fit on a connection. That is zero and unknown if the member states no limit.
type FreeStreams func() (count int64, isKnown bool)

// Detector owns the goroutines that probe the connections of one policy. It is safe for concurrent use.
type Detector struct {
	// own is the token that clientv3 adds to all calls. It is nil in the gateway, whose calls have theirs in the metadata.
	own *token.Own
	// seesTokens is set for the gateway. The library only infers which token clientv3 has sent.
	seesTokens bool

	mu      sync.Mutex // Guards conns, and keeps goroutines from starting after cancel.
	conns   map[*Conn]struct{}
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// NewDetector returns a detector that has to be closed. Its probes have the values of ctx. own is nil for the gateway.
func NewDetector(ctx context.Context, own *token.Own, options send.Options) *Detector {
	d := &Detector{own: own, seesTokens: options.ForGateway(), conns: make(map[*Conn]struct{})}
	d.ctx, d.cancel = context.WithCancel(ctx)
	return d
}

// NewConn returns the state for a new connection of a subchannel. The caller has to close it.
func (d *Detector) NewConn(direct Direct, freeStreams FreeStreams) *Conn {
	c := &Conn{detector: d, direct: direct, freeStreams: freeStreams}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conns[c] = struct{}{}
	return c
}

// Close is for a connection that takes no further call. The receiver may be nil.
func (c *Conn) Close() {
	if c == nil {
		return
	}
	c.detector.mu.Lock()
	defer c.detector.mu.Unlock()
	delete(c.detector.conns, c)
}

// Close ends the probes and waits for them. The receiver may be nil.
func (d *Detector) Close() {
	if d == nil {
		return
	}
	d.mu.Lock()
	d.cancel()
	d.mu.Unlock()
	d.running.Wait()
}

// start runs work in the background, unless the detector is closed.
func (d *Detector) start(work func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ctx.Err() == nil {
		d.running.Go(work)
	}
}

func (d *Detector) allConns() []*Conn {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.conns))
}
