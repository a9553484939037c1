package lease

import (
	"context"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
)

// repetitions says what becomes of a request to renew a lease whose previous renewal is still pending.
//
// clientv3 and jetcd repeat a due renewal twice a second until it is answered. After a stall, the repetitions alone can keep
// a member busy for longer than the leases last. So they are *merged* into the pending renewal, and etcd gets only that.
type repetitions int

const (
	// forwardEach merges nothing. A caller may take a response as proof that the lease was alive after its request, which
	// the response to an earlier renewal is not.
	forwardEach repetitions = iota
	// answerOnce gives a repetition no response. The client needs none, and has less to read before those that it does need.
	answerOnce
	// answerEach gives a repetition a copy of the response, in the order of the requests. It is for clientv3, because two
	// callers that count their responses look like it: a stub on its connection, and an older version of our library. That
	// library has at most maxBacklog requests under way, so beyond that number this is like answerOnce.
	answerEach
)

// repetitionsOf recognizes the stream on which clientv3 or jetcd renews all its leases. Both require a leader there, which
// clientv3's KeepAliveOnce, a stub or another Java client does not do by default.
func repetitionsOf(ctx context.Context, client reopen.Client) repetitions {
	switch {
	case rpc.LeaderModeOf(ctx) != rpc.RequireLeader:
		return forwardEach
	case !client.Options.ForGateway(), client.IsClientv3():
		return answerEach
	case send.IsFromJava(ctx):
		return answerOnce
	}
	return forwardEach
}
