package heldtoken

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// Status would tell the member's raft index, but needs a valid token, which the gateway may not have. So we compare two reads
// with made-up tokens, both of which etcd rejects before it touches its disk:
//
//   - The *probe* is serializable, and its token has the index in question.
//   - The *control* follows it, is linearizable, and its token has the index zero.
//
// A member answers the control only when it has a quorum and has applied all that is committed, which includes the index
// of every valid token. So lag, a partition, a slow disk and an overload all delay the control at least as much as the
// probe. Only an index that the cluster has not reached lets one control after another overtake all probes.

const (
	// madeUpPrefix is shorter than the prefix of any token that etcd issues.
	madeUpPrefix = "quorumwise."
	// voidToken is rejected at once.
	voidToken = madeUpPrefix + "0"

	// A token is held if this many controls have been answered, one after another, and no probe has. Even if an
	// overload gave each read an independent, exponential delay, that would happen by chance less than once in 100 million.
	controls = 8
	// probesPerControl also keeps a proxy that takes the members in turn from sending all probes to one that lags.
	probesPerControl = 4
	// headStart is how long the probes are ahead of their control.
	headStart = 25 * time.Millisecond
	// firstProbeWait is the extra time for the first probe, so that a distant member rarely gets a made-up token.
	firstProbeWait = 100 * time.Millisecond
)

// finding is what the probes for one token have shown.
type finding int

const (
	answered  finding = iota // The member does not hold the token, or the connection has ended.
	undecided                // The member has no quorum, or does not respond.
	held
)

// probe is in the context of a probe or control, for [Conn.BeforeCall].
type probe struct {
	of    *Conn
	token string
}

type probeKey struct{}

// probeFor finds out whether the member holds a token. Its first probe has that very token, and normally settles the question
// without the warning that etcd logs for a made-up one.
func (c *Conn) probeFor(t token.Simple) finding {
	var probes sync.WaitGroup
	defer probes.Wait()
	unanswered, stop := context.WithCancel(c.detector.ctx)
	defer stop()
	// The reads have no deadline, because etcd rejects a held token when the deadline passes.
	timeout := time.AfterFunc(rpc.RequestTimeout, stop)
	defer timeout.Stop()
	sendProbe := func(value string) {
		probes.Go(func() {
			read := rpc.QuorumRead()
			read.Serializable = true
			_ = c.read(unanswered, read, value) // A rejection is an answer too.
			stop()
		})
	}

	sendProbe(t.Value)
	send.Sleep(unanswered, firstProbeWait)
	for round := 1; c.awaitControl(unanswered); round++ {
		if round == controls {
			return held
		}
		for range probesPerControl {
			sendProbe(fmt.Sprint(madeUpPrefix, t.Index))
		}
	}
	if hasTimedOut := !timeout.Stop(); hasTimedOut {
		return undecided
	}
	return answered
}

// awaitControl reports whether the member has rejected a control before ctx ended. It repeats one that has failed
// otherwise, as in an election.
func (c *Conn) awaitControl(ctx context.Context) bool {
	for send.Sleep(ctx, headStart) {
		if err := c.read(ctx, rpc.QuorumRead(), voidToken); err != nil && token.FaultOf(err.Error()) == token.Unknown {
			return ctx.Err() == nil
		}
	}
	return false
}

func (c *Conn) read(ctx context.Context, request *pb.RangeRequest, value string) (err error) {
	c.direct(func(conn grpc.ClientConnInterface) {
		_, err = pb.NewKVClient(conn).Range(context.WithValue(ctx, probeKey{}, probe{of: c, token: value}), request)
	})
	return err
}
