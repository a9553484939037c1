package watch

import (
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/resume"
)

// versionCheckDelay spares short-lived streams, such as those of locks, the Status call.
const versionCheckDelay = 250 * time.Millisecond

// startVersionCheck finds out, once per stream, whether the member that sent a creation response
// has reliable progress replies.
func (a *attempt) startVersionCheck(r *pb.WatchResponse) {
	memberID := r.GetHeader().GetMemberId()
	if a.answered || r.GetCanceled() || memberID == 0 {
		return
	}
	a.answered = true
	a.running.Go(func() {
		if !sleep(a.ctx, versionCheckDelay) {
			return
		}
		retry := backoff.WithContext(backoff.NewExponentialBackOff(), a.ctx)
		reliable, _ := backoff.RetryWithData(func() (bool, error) { return a.hasReliableProgress(memberID) }, retry)
		if reliable {
			a.owner.withSession((*resume.Session).OnReliableVersion)
		}
	})
}

// hasReliableProgress asks the stream's member for its version. It returns only errors that are
// worth a retry.
func (a *attempt) hasReliableProgress(memberID uint64) (bool, error) {
	ctx, routed := a.stream.SameMember(a.ctx)
	r, err := pb.NewMaintenanceClient(a.owner.conn).Status(ctx, &pb.StatusRequest{})
	switch {
	case rpctypes.Error(err) == rpctypes.ErrPermissionDenied:
		// Early 3.6 releases reserve Status for root. Versions with unreliable replies check no permission.
		return routed, nil
	case canReopen(err) || isNoLeader(err):
		return false, err
	case err == nil && r.GetHeader().GetMemberId() != memberID:
		return false, errCheckAgain
	}
	return resume.HasReliableProgress(r.GetVersion()), nil
}
