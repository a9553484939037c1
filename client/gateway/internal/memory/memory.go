// Package memory is for the gateway's gRPC mode, and bounds the bytes that large messages take on their way through it.
//
// gRPC reads a message whole, and queues it for a client without a limit on their total. So the gateway has to decide before
// it asks a member, and has to count a response until its client has taken it:
//
//	budget.go    the bytes of responses, and the queue of those who wait for some; hold.go has the part of one response
//	account.go   what one connection holds, so that it cannot take everything
//	stall.go     what becomes of responses that are not read
//	reads.go     how large the response to a read may be without a reservation; sizes.go knows that of equal lists
//	catchup.go   what a watch stream reserves for its history; histories.go has the guess
//	quota.go     what cannot wait, and is refused instead; arrivals.go has the requests that are incomplete
//
// Small messages are not counted. They are part of what a stream costs.
package memory

import (
	"math"
	"runtime/debug"
)

// Bytes is an amount of memory.
type Bytes int64

// Limits are the amounts beyond which large messages wait, or are refused.
type Limits struct{ Wait, Refuse Bytes }

// defaultLimits apply without GOMEMLIMIT. Waiting costs little, so it begins as in a container of 512 MiB. A refusal fails a
// call that a member would have served, so it needs a load that few hosts are sized for.
var defaultLimits = Limits{Wait: 200 << 20, Refuse: 1 << 30}

// minLimit keeps a gateway working under any GOMEMLIMIT.
const minLimit Bytes = 8 << 20

// LimitsOfProcess returns half of GOMEMLIMIT. The other half is for connections, streams, garbage and the reads that have no
// reservation.
func LimitsOfProcess() Limits {
	limit := debug.SetMemoryLimit(-1)
	if limit == math.MaxInt64 {
		return defaultLimits
	}
	half := max(minLimit, Bytes(limit)/2)
	return Limits{Wait: half, Refuse: half}
}

// Pools is the memory of one gateway. Each kind of load has its own, so that no list fails a write, and no stream that a
// program leaves unread holds up a call.
type Pools struct {
	Calls, Streams *Budget // These are for responses.
	Requests       *Quota
	Arrivals       *Arrivals
	// Windows is for the flow-control windows of large streamed lists, which their members fill while they wait.
	Windows *Quota
	Sizes   Sizes
}

// NewPools returns empty pools.
func NewPools(l Limits) *Pools {
	return &Pools{
		Calls: newBudget(l.Wait, ofCalls), Streams: newBudget(l.Wait, ofStreams),
		Requests: &Quota{limit: l.Refuse, refusal: ErrTooManyRequests}, Arrivals: &Arrivals{period: l.Refuse / 2},
		Windows: &Quota{limit: l.Refuse / 2, refusal: errTooManyLists},
	}
}
