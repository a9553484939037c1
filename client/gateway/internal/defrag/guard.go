// Package defrag is for the gateway's gRPC mode, and fails a job that tries to defragment every member through it.
//
// With --advertise-client-url, the member list has the gateway's URL for each member. A job that defragments each URL of
// that list reaches the same member every time, and would report success while the others stay full. The gateway cannot
// send the calls to the members in turn, because Status has to describe the member that was defragmented.
package defrag

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const remedy = "defragment each member at its own address, and not through the gateway"

// errRepeated has a code that etcd's clients do not retry. It is not FailedPrecondition, because the JSON API passes a
// request that fails with that code on to a member of etcd 3.4.
var errRepeated = status.Errorf(codes.Aborted,
	"quorumwise: the gateway refuses a second Defragment within %.0f minutes, because each one reaches the same member, "+
		"although --advertise-client-url lists the gateway for all members: %s", repeatWindow.Minutes(), remedy)

// Guard refuses a Defragment that repeats a successful one. A nil Guard refuses nothing.
type Guard struct {
	log          *slog.Logger
	knownMembers func() int
	// listedMembers is the length of the latest member list. It covers a gateway that has the address of only one member.
	listedMembers atomic.Int64

	turn   *semaphore.Weighted // The Defragment in flight holds it.
	window window              // Only the holder of turn uses it.
}

// NewGuard returns the guard of a gateway that advertises its own URL. The log must not block. knownMembers returns how
// many members the gateway has found at its endpoints.
func NewGuard(log *slog.Logger, knownMembers func() int) *Guard {
	return &Guard{log: log, knownMembers: knownMembers, turn: semaphore.NewWeighted(1)}
}

// NoteMemberList records that a client has been told of so many members.
func (g *Guard) NoteMemberList(members int) {
	if g != nil {
		g.listedMembers.Store(int64(members))
	}
}

// Applies reports whether the gateway's URL stands for several members.
func (g *Guard) Applies() bool {
	return g != nil && (g.listedMembers.Load() > 1 || g.knownMembers() > 1)
}

// Do calls defragment, which reports whether it has succeeded, or returns a gRPC status that says why it was not called.
// It is for calls to which the guard [Guard.Applies]. The request must have been read, so that a client which never
// completes one holds up no other.
//
// A concurrent call waits for the result of the one in flight, as it would at the member. Refusing it at once would
// also refuse a retry that overtakes the cancellation of its first attempt.
func (g *Guard) Do(ctx context.Context, client string, defragment func() (hasSucceeded bool)) error {
	if err := g.turn.Acquire(ctx, 1); err != nil {
		return status.FromContextError(err).Err()
	}
	defer g.turn.Release(1)
	if g.window.refuses(time.Now()) {
		return errRepeated
	}
	if defragment() {
		g.window.noteSuccess(time.Now())
		// The window limits this line to one in repeatWindow.
		g.log.Warn("a Defragment has reached only one member", "client", client, "remedy", remedy, "event", "defragment_one_member")
	}
	return nil
}
