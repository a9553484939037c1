package route

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

// This file decides when a write that a lost member has not answered is given up.
//
// No cancellation recalls a write. A frozen member applies it when it continues, and a partitioned follower forwards it when
// the network heals. If we had returned an error meanwhile, the caller would have repeated the write or made its next one, and
// the late write would undo that. A late Unlock thus gives a mutex two holders. On a connection of its own, the caller hears
// nothing before etcd's request timeout, so it hears nothing earlier from us.

const (
	// harmlessWriteGrace is how long a failed member may take to answer a write that is harmless if late. It delays no
	// failover from a lost leader, because an election takes as long.
	harmlessWriteGrace = time.Second
	// longestRequestTimeout is etcd's at its longest election timeout, which is 50 s.
	longestRequestTimeout = 105 * time.Second
	// uploadPerByte is the time allowed for sending a write, which is 1 Mbit/s.
	uploadPerByte = 8 * time.Microsecond
)

// uploadTime returns how long the writes on one connection may need to reach their member, whose timeout begins only then.
func uploadTime(calls []inflight.CallState) (total time.Duration) {
	for _, c := range calls {
		total += time.Duration(c.Size) * uploadPerByte
	}
	return total
}

// earliestEnd returns the earliest time at which a write may be given up. upload is the [uploadTime] of its connection.
func earliestEnd(c inflight.CallState, upload time.Duration) time.Time {
	if c.HarmlessIfLate {
		return c.Started.Add(upload + harmlessWriteGrace)
	}
	return c.Started.Add(upload + rpc.RequestTimeout)
}

// abandonAllWritesAt returns the earliest time at which their connection may be closed under the calls, or zero for at once.
func abandonAllWritesAt(calls []inflight.CallState) (latest time.Time) {
	upload := uploadTime(calls)
	for _, c := range calls {
		if c.Mutates() {
			latest = schedule.Later(latest, earliestEnd(c, upload))
		}
	}
	return latest
}

// abandonWriteAt returns when to give up a write at an ejected member. One that still answers pings ends the write by itself.
// It knows its request timeout, which grows with the election timeout, while we know only the default.
func (s situation) abandonWriteAt(c inflight.CallState) time.Time {
	if s.isSilent || c.HarmlessIfLate {
		return earliestEnd(c, s.upload)
	}
	return c.Started.Add(s.upload + longestRequestTimeout)
}
