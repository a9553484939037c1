package watch

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// reopenInALowerTerm returns a stream to a member that may lag, or may have been restored. Its header has the
// term of the first stream again once it has caught up.
func (f fixture) reopenInALowerTerm() *fakeStream {
	term := f.term.Load()
	close(f.first.responses)
	second := <-f.opened
	<-second.requests
	created := &pb.WatchResponse{Header: f.header(), Created: true}
	created.Header.RaftTerm = term - 1
	second.responses <- created
	return second
}

func TestHistoryCheckIsRepeatedWhileTheMemberIsUnavailable(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		f.readErrors <- rpctypes.ErrGRPCTimeout
		second := f.reopenInALowerTerm()
		if time.Sleep(time.Second); f.reads.Load() != 2 || second.ctx.Err() != nil {
			f.Errorf("after %d reads the stream has the error %v, want two and none", f.reads.Load(), second.ctx.Err())
		}
	})
}

func TestRefusedHistoryCheckEndsTheStream(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		f.readErrors <- rpctypes.ErrGRPCPermissionDenied
		f.reopenInALowerTerm()
		if err := f.awaitEnd(); !errors.Is(err, errUnconfirmedHistory) {
			f.Errorf("the stream ends with %v, want the client to resume", err)
		}
	})
}

func TestHistoryCheckWithoutALeaderEndsTheStreamWhenEtcdWould(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		began := time.Now()
		f.term.Store(2)
		close(f.first.responses)
		for f.stream.ctx.Err() == nil && time.Since(began) < time.Minute {
			f.readErrors <- rpctypes.ErrGRPCNoLeader
			(<-f.opened).answer(nil)
			synctest.Wait()
		}
		if err, took := f.awaitEnd(), time.Since(began); !errors.Is(err, rpctypes.ErrGRPCNoLeader) || took.Round(time.Second) != 3*time.Second {
			f.Errorf("the stream ends with %v after %v, want no leader after 3s", err, took)
		}
	})
}
