package relay

// This file decides when a connection that has to leave its member is closed.
//
// Closing a connection recalls no write. A frozen member applies it when it continues, and a partitioned follower forwards it
// when the network heals. The client has meanwhile repeated the write or made its next one, which the late write undoes.
// So the connection is first held: the member gets no more of the client's bytes, but can still answer what it has received.
//
// A hold is never lifted. The client may have given its later requests up, and made newer writes on another connection.

import (
	"io"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

const (
	// requestTimeout is etcd's default. On a connection of its own, a client is not told any earlier that a write has failed.
	requestTimeout = 7 * time.Second
	// quorumWriteTime is how long a member that has a quorum gets for the writes that it has received.
	quorumWriteTime = 500 * time.Millisecond
)

// holdEnd returns when no write on a held connection can be in flight any more.
func (v View) holdEnd(l link) time.Time {
	timeout := l.lastRequest.Add(requestTimeout)
	start := l.lastRequest
	for _, m := range v.possibleMembers(l) {
		if !hasQuorum(m) {
			return timeout
		}
		if m.Since.After(start) { // The member may have regained its quorum only then.
			start = m.Since
		}
	}
	if end := start.Add(quorumWriteTime); end.Before(timeout) {
		return end
	}
	return timeout
}

func hasQuorum(m prober.Member) bool { return m.State == prober.Healthy || m.Draining }

// valve passes the bytes of a client to its member until it is shut. It then discards them, so that the relay goes on
// reading, and notices a client that leaves.
type valve struct {
	member io.Writer

	mu         sync.Mutex // Guards the fields below.
	isShut     bool
	lastPassed time.Time
}

// Write implements io.Writer.
func (v *valve) Write(p []byte) (int, error) {
	if !v.admit() {
		return len(p), nil
	}
	return v.member.Write(p)
}

func (v *valve) admit() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.isShut {
		return false
	}
	v.lastPassed = time.Now()
	return true
}

func (v *valve) shut() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.isShut = true
}

// lastUse returns when bytes have last passed, or zero if none have.
func (v *valve) lastUse() time.Time {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.lastPassed
}
