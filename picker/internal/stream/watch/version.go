package watch

import (
	"errors"
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
)

// versionCheckDelay spares short-lived streams, such as those of locks, the Status call.
const versionCheckDelay = 250 * time.Millisecond

var errOtherMember = errors.New("quorumwise: another member has answered")

// startVersionCheck finds out whether the member that has created the first watch has reliable progress replies.
func (a *attempt) startVersionCheck(opened *send.Stream, memberID uint64) {
	if memberID == 0 {
		return
	}
	a.owner.running.Go(func() {
		if !send.Sleep(a.ctx, versionCheckDelay) {
			return
		}
		retry := backoff.WithContext(backoff.NewExponentialBackOff(), a.ctx)
		reliable, _ := backoff.RetryWithData(func() (bool, error) { return a.hasReliableProgress(opened, memberID) }, retry)
		if reliable {
			a.update(a.state.OnReliableVersion)
		}
	})
}

// hasReliableProgress asks the stream's member for its version. It returns only errors that are
// worth a retry.
func (a *attempt) hasReliableProgress(opened *send.Stream, memberID uint64) (bool, error) {
	sameMember, routed := opened.SameMember()
	r, err := pb.NewMaintenanceClient(a.owner.conn).Status(a.ctx, &pb.StatusRequest{}, sameMember)
	switch {
	case rpctypes.Error(err) == rpctypes.ErrPermissionDenied:
		// Early 3.6 releases reserve Status for root. Versions with unreliable replies check no permission.
		return routed, nil
	case send.CanReopen(err) || rpc.IsNoLeader(err):
		return false, err
	case err == nil && r.GetHeader().GetMemberId() != memberID:
		return false, errOtherMember
	}
	return resume.HasReliableProgress(r.GetVersion()), nil
}
