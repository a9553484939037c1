package heldtoken

import (
	"context"
	"fmt"
	"math/big"
	"math/rand/v2"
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
// probe. Only an index that the cluster has not reached lets a series of controls overtake all probes.

const (
	// madeUpPrefix is shorter than the prefix of any token that etcd issues.
	madeUpPrefix = "quorumwise."
	// voidToken is rejected at once.
	voidToken = madeUpPrefix + "0"

	// A token is held if a series of this many controls has been answered, and no probe has. Even a member that answered
	// them all in a random order would do that only once in 77 million series.
	controls = 8
	// probesPerControl also keeps a proxy that takes the members in turn from sending all probes to one that lags.
	probesPerControl = 4
	// streamsOfSeries are those of its probes, of the first probe, and of one control.
	streamsOfSeries = controls*probesPerControl + 2
	// oddsAgainstChance is what smaller rounds of probes and controls have to reach together instead.
	oddsAgainstChance = 77_000_000
	// A round has one probe for every streamsPerProbe that are free, which leaves the others to its controls and to calls.
	streamsPerProbe, maxProbesOfRound = 3, 10
	// extraControls save round trips, if the connection has room for them.
	extraControls = 4
	// headStart is how long the probes are ahead of their control.
	headStart = 25 * time.Millisecond
	// The first probe is alone for twice the time that the previous one took, within these bounds. So a member that is only
	// distant does not keep getting made-up tokens.
	minFirstProbeWait, maxFirstProbeWait = 100 * time.Millisecond, 2 * time.Second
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
// without the warning that etcd logs for a made-up one. The series begins only when a control has overtaken that probe,
// and onOvertaken is then called.
func (c *Conn) probeFor(t token.Simple, onOvertaken func()) finding {
	began, isOvertaken := time.Now(), false
	seriesFits := !c.seriesHasStalled && c.hasRoomFor(streamsOfSeries)
	found := c.race(func(unanswered context.Context, sendProbe func(value string)) {
		sendProbe(t.Value)
		send.Sleep(unanswered, min(max(2*c.probeTime, minFirstProbeWait), maxFirstProbeWait))
		if c.awaitControl(unanswered); unanswered.Err() != nil {
			return
		}
		isOvertaken = true
		onOvertaken()
		if seriesFits {
			c.sendSeries(unanswered, func() { sendProbe(madeUp(t)) })
		}
	})
	switch {
	case found == answered:
		c.probeTime = time.Since(began)
		return answered
	case !isOvertaken:
		return undecided
	case !seriesFits:
		return c.probeInRounds(t)
	case found == undecided:
		c.seriesHasStalled = true
		return c.probeInRounds(t)
	}
	return held
}

// hasRoomFor reports whether so many further calls fit on the connection. It is true if the limit of streams is unknown.
func (c *Conn) hasRoomFor(calls int64) bool {
	free, isKnown := c.freeStreams()
	return !isKnown || free >= calls
}

// probeInRounds takes the place of the series near a limit of streams, where the held probes of the series leave none for its
// controls. It takes longer, but needs only the two streams that a connection keeps for calls.
func (c *Conn) probeInRounds(t token.Simple) finding {
	for round, odds := int64(0), int64(1); odds < oddsAgainstChance; round++ {
		free, _ := c.freeStreams()
		probes := min(max(free/streamsPerProbe, 1), maxProbesOfRound)
		// With a fixed number of controls, a proxy that takes the members in turn could send all probes to the same one.
		count := 1 + round%2
		if c.hasRoomFor(probes + count + extraControls) {
			count += extraControls
		}
		odds *= new(big.Int).Binomial(probes+count, count).Int64() // Of so many orders, one has all controls first.
		found := c.race(func(unanswered context.Context, sendProbe func(value string)) {
			for range probes {
				sendProbe(madeUp(t))
			}
			send.Sleep(unanswered, headStart)
			var overtaking sync.WaitGroup
			for range count {
				overtaking.Go(func() { c.awaitControl(unanswered) })
			}
			overtaking.Wait()
			send.Sleep(unanswered, headStart) // The answer to the probe may have arrived, and not been read yet.
		})
		if found != held {
			return found
		}
	}
	return held
}

// race returns held if run returns in time, and before any of its probes has been answered. It then cancels them.
func (c *Conn) race(run func(unanswered context.Context, sendProbe func(value string))) finding {
	var probes sync.WaitGroup
	defer probes.Wait()
	unanswered, stop := context.WithCancel(c.detector.ctx)
	defer stop()
	// The reads have no deadline, because etcd rejects a held token when the deadline passes.
	timeout := time.AfterFunc(rpc.RequestTimeout, stop)
	defer timeout.Stop()

	run(unanswered, func(value string) {
		probes.Go(func() {
			_ = c.read(unanswered, uncachedRead(), value) // A rejection is an answer too.
			stop()
		})
	})
	if unanswered.Err() == nil {
		return held
	}
	if hasTimedOut := !timeout.Stop(); hasTimedOut {
		return undecided
	}
	return answered
}

// madeUp returns a token that has the index of another.
func madeUp(t token.Simple) string { return fmt.Sprint(madeUpPrefix, t.Index) }

// uncachedRead returns the request of a probe. grpc-proxy would answer a serializable read that it has seen before from its
// cache, without showing the token to a member. The limit makes each request unique, and has no other effect.
func uncachedRead() *pb.RangeRequest {
	read := rpc.QuorumRead()
	read.Serializable, read.Limit = true, 1+int64(rand.Int32())
	return read
}

// sendSeries returns when all controls have been answered, or ctx has ended. They overlap, so that the series takes only
// one round trip at a distant member.
func (c *Conn) sendSeries(ctx context.Context, sendProbe func()) {
	var series sync.WaitGroup
	for range controls {
		for range probesPerControl {
			sendProbe()
		}
		if send.Sleep(ctx, headStart) {
			series.Go(func() { c.awaitControl(ctx) })
		}
	}
	series.Wait()
	send.Sleep(ctx, headStart) // The answer to a probe may have arrived, and not been read yet.
}

// awaitControl returns when the member has rejected a control, or ctx has ended. It repeats one that has failed otherwise,
// as in an election.
func (c *Conn) awaitControl(ctx context.Context) {
	for ctx.Err() == nil {
		if err := c.read(ctx, rpc.QuorumRead(), voidToken); err != nil && token.FaultOf(err.Error()) == token.Unknown {
			return
		}
		send.Sleep(ctx, probePause)
	}
}

func (c *Conn) read(ctx context.Context, request *pb.RangeRequest, value string) (err error) {
	c.direct(func(conn grpc.ClientConnInterface) {
		_, err = pb.NewKVClient(conn).Range(context.WithValue(ctx, probeKey{}, probe{of: c, token: value}), request)
	})
	return err
}
