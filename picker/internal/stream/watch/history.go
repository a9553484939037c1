package watch

import (
	"cmp"
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const (
	// minRestoreTime is less than the time that it takes to restore any cluster from a snapshot and restart it.
	minRestoreTime = time.Second
	// catchUpTimeout is how long watch responses wait for a linearizable read at their member. A member that takes longer
	// has probably no quorum, but can still serve the history that it has.
	catchUpTimeout = time.Second
	// keyReadConcurrency limits the calls that readKeys has in flight, and keyReadTimeout the time for all of them.
	keyReadConcurrency = 64
	keyReadTimeout     = 10 * time.Second
)

// verifyHistory makes sure that the member has the history that the watches have seen, given its first response. If the
// cluster has been restored or replaced instead, or its members have diverged, the attempt ends. It returns false if the next
// response has to be verified again.
//
// A header with an older revision can also come from a member that only lags, and a linearizable read tells the two apart.
// If that read takes longer than catchUpTimeout, the responses are delivered while it continues. Such a member probably
// has no quorum, and then has no new revisions to send.
//
// A restore without a revision bump can go unnoticed. The cluster can keep its ID, and pass the old term and revision
// before the client reconnects, see [stream.rewindAfterOutage]. And a gateway that was stopped meanwhile has nothing
// to compare.
func (a *attempt) verifyHistory(opened *send.Stream, first *pb.WatchResponse) (done bool) {
	origin := a.state.Origin()
	var keptRunning bool
	a.update(func() { keptRunning = a.clusterKeptRunning(opened) })
	switch {
	case origin.LeadsTo(first.GetHeader(), keptRunning):
		return true
	case keptRunning && tokenFault(first) != token.NotAtFault:
		return false // The member would reject the read too, and a rejected token says nothing about its history.
	}
	wait, verified := context.WithTimeout(a.ctx, catchUpTimeout)
	defer verified()
	a.update(func() {
		a.hasResponded = true
		check := a.owner.session.HistoryCheck()
		a.owner.running.Go(func() {
			defer verified()
			switch current, err := a.readAtMember(a.ctx, opened, check); {
			case rpc.IsNoLeader(err):
				a.update(func() { a.owner.onEnd(a, err) })
			case err != nil:
				a.update(func() { a.owner.onEnd(a, errUnconfirmedHistory) })
			case keptRunning && origin.IsAheadOf(current):
				a.update(func() { a.owner.onEnd(a, errLowerRevision) })
			case !origin.LeadsTo(current, keptRunning):
				a.update(func() { a.owner.onEnd(a, errOtherHistory) })
			}
		})
	})
	<-wait.Done()
	return true
}

// readAtMember makes a read at the member of a gRPC stream, and returns its header. It retries while that member is
// unavailable.
func (a *attempt) readAtMember(ctx context.Context, opened *send.Stream, read *pb.RangeRequest) (*pb.ResponseHeader, error) {
	sameMember, _ := opened.SameMember()
	for {
		r, err := pb.NewKVClient(a.owner.conn).Range(ctx, read, sameMember, grpc.WaitForReady(true))
		if !send.CanReopen(err) || !send.Sleep(ctx, maxReopenPause) {
			return r.GetHeader(), err
		}
	}
}

// clusterKeptRunning reports whether the cluster has certainly not been restored since the watches got their revisions.
func (a *attempt) clusterKeptRunning(opened *send.Stream) bool {
	return hasKeptRunning(opened, a.revisionsLearnedSince)
}

// hasKeptRunning reports whether the cluster has certainly not been restored since the given time. That is so if the client
// has been connected to some healthy member throughout, because a restore stops all of them.
func hasKeptRunning(opened *send.Stream, from time.Time) bool {
	since := opened.RunningSince()
	return since != nil && since.Sub(from) < minRestoreTime
}

// rewindAfterOutage rewinds the watches if all members may have been down since the stream's last response. We could not
// tell a restored cluster that has passed their revisions from the old one.
//
// It counts from the last response, and not from the opening of the old gRPC stream. So a rolling restart rewinds only a stream
// that has received nothing during it.
func (s *stream) rewindAfterOutage(now time.Time) {
	runningSince := cmp.Or(s.latestOpen.RunningSince(), &now)
	if runningSince.Sub(s.lastResponse) >= minRestoreTime {
		s.session.Rewind()
	}
}

// revisionBeforeOutage returns the highest revision that the watches of any stream have seen, if the cluster may have been
// restored since. Otherwise it returns zero, so that a member which lags in a running cluster costs no read.
func revisionBeforeOutage(opened *send.Stream, now time.Time) int64 {
	mark := opened.HighWater().Mark(now)
	if hasKeptRunning(opened, mark.At) {
		return 0
	}
	return mark.Revision
}

// verifyStarts ends the watches whose start revision a restore has undone. They run while it waits for the read, so a member
// without a quorum delays nothing. If the member refuses the read, they continue as on a direct connection.
func (a *attempt) verifyStarts(opened *send.Stream, read resume.StartRead) {
	// The first member of a restored cluster creates watches before there is a leader.
	current, _ := a.readAtMember(rpc.AwaitLeader.Replace(a.ctx), opened, read.Request)
	a.update(func() {
		a.verifyingStarts = false
		if hasEndedAny := a.owner.session.OnStartRead(read, current); hasEndedAny {
			opened.HighWater().NoteUndone(time.Now())
		}
	})
}

// readKeys reads the keys of the watches that the member has reported as compacted. The session lets such a watch continue
// if its key has not changed.
func (a *attempt) readKeys(opened *send.Stream, reads []resume.KeyRead) {
	sameMember, _ := opened.SameMember()
	var group errgroup.Group
	group.SetLimit(keyReadConcurrency)
	ctx, cancel := context.WithTimeout(a.ctx, keyReadTimeout)
	defer cancel()
	for _, read := range reads {
		group.Go(func() error {
			r, _ := pb.NewKVClient(a.owner.conn).Range(ctx, read.Request, sameMember) // After an error, the watch stays compacted.
			a.update(func() { a.state.OnKeyRead(read, r, a.clusterKeptRunning(opened)) })
			return nil
		})
	}
	_ = group.Wait()
	a.update(func() { a.reading = false })
}
