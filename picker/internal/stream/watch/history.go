package watch

import (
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
	// minRestoreTime is less than the restore of any cluster takes.
	minRestoreTime = time.Second
	// catchUpTimeout is how long responses wait for a linearizable read at their member. One that takes
	// longer has probably no quorum, but still serves the history that it has.
	catchUpTimeout = time.Second
	// keyReadConcurrency limits the reads in flight that bridge a compaction.
	keyReadConcurrency = 64
	keyReadTimeout     = 10 * time.Second
)

// verifyHistory makes sure that the member still has the history that the watches have seen, given its
// first response. Only a linearizable read tells a restored member from one that lags. If that takes long,
// the stream goes on meanwhile: without a quorum, the member has no new revisions to tell.
func (a *attempt) verifyHistory(opened *send.Stream, first *pb.WatchResponse) (done bool) {
	origin := a.state.Origin()
	var keptRunning bool
	a.update(func() { keptRunning = a.clusterKeptRunning(opened) })
	switch {
	case origin.LeadsTo(first.GetHeader(), keptRunning):
		return true
	case keptRunning && tokenFault(first) != token.NotAtFault:
		return false // The member would refuse the read too, and the refusal tells nothing of its history.
	}
	wait, verified := context.WithTimeout(a.ctx, catchUpTimeout)
	defer verified()
	a.update(func() {
		a.hasResponded = true
		check := a.owner.session.HistoryCheck()
		a.owner.running.Go(func() {
			defer verified()
			switch current, err := a.readAtMember(opened, check); {
			case rpc.IsNoLeader(err):
				a.update(func() { a.owner.onEnd(a, err) })
			case err != nil || !origin.LeadsTo(current, keptRunning):
				a.update(func() { a.owner.onEnd(a, errResumeInClient) })
			}
		})
	})
	<-wait.Done()
	return true
}

// readAtMember repeats a read for as long as the member of the stream is unavailable.
func (a *attempt) readAtMember(opened *send.Stream, read *pb.RangeRequest) (*pb.ResponseHeader, error) {
	sameMember, _ := opened.SameMember()
	for {
		r, err := pb.NewKVClient(a.owner.conn).Range(a.ctx, read, sameMember, grpc.WaitForReady(true))
		if !send.CanReopen(err) || !send.Sleep(a.ctx, maxReopenPause) {
			return r.GetHeader(), err
		}
	}
}

// clusterKeptRunning reports whether the cluster has certainly not been restored since the watches' revisions were learned.
func (a *attempt) clusterKeptRunning(opened *send.Stream) bool {
	since := opened.RunningSince()
	return since != nil && since.Sub(a.revisionsLearnedSince) < minRestoreTime
}

// readKeys lets compacted watches continue if their keys have not changed.
func (a *attempt) readKeys(opened *send.Stream, reads []resume.KeyRead) {
	sameMember, _ := opened.SameMember()
	var group errgroup.Group
	group.SetLimit(keyReadConcurrency)
	ctx, cancel := context.WithTimeout(a.ctx, keyReadTimeout)
	defer cancel()
	for _, read := range reads {
		group.Go(func() error {
			r, _ := pb.NewKVClient(a.owner.conn).Range(ctx, read.Request, sameMember) // Without it, the compaction stands.
			a.update(func() { a.state.OnKeyRead(read, r, a.clusterKeptRunning(opened)) })
			return nil
		})
	}
	_ = group.Wait()
	a.update(func() { a.reading = false })
}
