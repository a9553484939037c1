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

// versionCheckDelay is how long a gRPC stream has to last before its member is asked for its version. Short-lived streams,
// such as those of locks, then cost no Status call.
const versionCheckDelay = 250 * time.Millisecond

var errOtherMember = errors.New("quorumwise: another member has answered")

// startVersionCheck finds out, in the background, whether the member runs a release of etcd with reliable progress replies.
// The session requests no progress before it knows that. memberID is from the first creation response.
func (a *attempt) startVersionCheck(opened *send.Stream, memberID uint64) {
	if memberID == 0 {
		return
	}
	start := func() { a.owner.running.Go(func() { a.checkVersion(opened, memberID) }) }
	a.versionTimer = time.AfterFunc(versionCheckDelay, func() { a.update(start) })
}

func (a *attempt) checkVersion(opened *send.Stream, memberID uint64) {
	retry := backoff.WithContext(backoff.NewExponentialBackOff(), a.ctx)
	reliable, _ := backoff.RetryWithData(func() (bool, error) { return a.hasReliableProgress(opened, memberID) }, retry)
	if reliable {
		a.update(a.state.OnReliableVersion)
	}
}

// hasReliableProgress calls Status on the connection of the gRPC stream. It returns an error only if a retry can help.
func (a *attempt) hasReliableProgress(opened *send.Stream, memberID uint64) (bool, error) {
	sameMember, routed := opened.SameMember()
	r, err := pb.NewMaintenanceClient(a.owner.conn).Status(a.ctx, &pb.StatusRequest{}, sameMember)
	switch {
	case rpctypes.Error(err) == rpctypes.ErrPermissionDenied:
		// Early 3.6 releases allow Status only for root. The releases with unreliable replies check no permission for it.
		return routed, nil
	case send.CanReopen(err) || rpc.IsNoLeader(err):
		return false, err
	case err == nil && r.GetHeader().GetMemberId() != memberID:
		return false, errOtherMember
	}
	return resume.HasReliableProgress(r.GetVersion()), nil
}
