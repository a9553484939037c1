// Package defrag is for the gateway's gRPC mode, and fails a job that tries to defragment every member through it.
//
// With --advertise-client-url, the member list has the gateway's URL for each member. A job that defragments each URL of
// that list reaches the same member every time, and would report success while the others stay full. The gateway cannot
// send the calls to the members in turn, because Status has to describe the member that was defragmented.
package defrag

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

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

	mu     sync.Mutex // Guards window.
	window window
}

// NewGuard returns the guard of a gateway that advertises its own URL. The log must not block. knownMembers returns how
// many members the gateway has found at its endpoints.
func NewGuard(log *slog.Logger, knownMembers func() int) *Guard {
	return &Guard{log: log, knownMembers: knownMembers}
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

// Do calls defragment, which reports whether it has succeeded. It is for calls to which the guard [Guard.Applies]. If it returns
// a gRPC status, the client has to get that instead of the member's response.
//
// Concurrent calls do not wait for each other, because the first can be stuck at a lost member. They all run, and only the first
// success is passed on.
func (g *Guard) Do(client string, defragment func() (hasSucceeded bool)) error {
	began := time.Now()
	if g.isInWindow(began) {
		return errRepeated
	}
	if !defragment() {
		return nil
	}
	if !g.openWindow(began) {
		return errRepeated
	}
	// The window limits this line to one in repeatWindow.
	g.log.Warn("a Defragment has reached only one member", "client", client, "remedy", remedy, "event", "defragment_one_member")
	return nil
}

func (g *Guard) isInWindow(now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.window.refuses(now)
}

// openWindow reports false if another Defragment has succeeded since this one began, however long ago that was.
func (g *Guard) openWindow(began time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.window.refuses(began) {
		return false
	}
	g.window.noteSuccess(time.Now())
	return true
}
