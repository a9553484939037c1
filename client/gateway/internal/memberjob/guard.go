// Package memberjob is for the gateway's gRPC mode, and fails the jobs that defragment or hash each member through it.
//
// With --advertise-client-url, the member list has the gateway's URL for each member. A job that visits the URLs of that
// list reaches the same member every time, and would report success while the others stay full or corrupt. The gateway
// cannot send the calls to the members in turn: a job may visit a repeated URL only once, and Status has to describe
// the member that was defragmented.
package memberjob

import (
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ErrRefused names no member, because its client need not have logged in. etcd's clients do not retry its code. That is
// not FailedPrecondition, because the JSON API passes a request that fails with that code on to a member of etcd 3.4.
var ErrRefused = status.Error(codes.Aborted,
	"quorumwise: the gateway refuses Defragment, Hash and HashKV, because they would reach only one member, although "+
		"--advertise-client-url lists the gateway for all: send them to each member's own address, as in the gateway's --endpoints")

// Guard decides whether Defragment, Hash and HashKV fail with [ErrRefused]. A nil Guard refuses nothing.
type Guard struct {
	knownMembers func() int
	// listedMembers is the length of the latest member list. It covers a gateway that has the address of only one member.
	listedMembers atomic.Int64
}

// NewGuard returns the guard of a gateway that advertises its own URL. knownMembers returns how many members the gateway
// has found at its endpoints.
func NewGuard(knownMembers func() int) *Guard {
	return &Guard{knownMembers: knownMembers}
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
