package picker

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/resume"
)

// versionCheckDelay spares short-lived streams, such as those of locks, the Status call.
const versionCheckDelay = 250 * time.Millisecond

// startVersionCheck finds out, once per stream, whether the member that sent a creation response
// has reliable progress replies.
func (a *watchAttempt) startVersionCheck(r *pb.WatchResponse) {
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
func (a *watchAttempt) hasReliableProgress(memberID uint64) (bool, error) {
	// The stream has had a response, so gRPC no longer changes its member. It has none without our policy.
	m, _ := a.stream.call.latestSend()
	ctx := context.WithValue(a.ctx, streamMemberKey{}, m)
	r, err := pb.NewMaintenanceClient(a.owner.conn).Status(ctx, &pb.StatusRequest{})
	switch {
	case rpctypes.Error(err) == rpctypes.ErrPermissionDenied:
		// Early 3.6 releases reserve Status for root. Versions with unreliable replies check no permission.
		return m != nil, nil
	case canReopen(err) || isNoLeader(err):
		return false, err
	case err == nil && r.GetHeader().GetMemberId() != memberID:
		return false, errCheckAgain
	}
	return resume.HasReliableProgress(r.GetVersion()), nil
}

// streamMemberKey is the context key of the *member that a version check must reach.
type streamMemberKey struct{}

// chooseStreamMember routes a version check. It returns nil and no error for any other call.
func (p *picker) chooseStreamMember(info balancer.PickInfo) (*candidate, error) {
	if info.FullMethodName != pb.Maintenance_Status_FullMethodName {
		return nil, nil
	}
	m, _ := info.Ctx.Value(streamMemberKey{}).(*member)
	if m == nil {
		return nil, nil
	}
	for i := range p.calls {
		if p.calls[i].member == m {
			return &p.calls[i], nil
		}
	}
	return nil, balancer.ErrNoSubConnAvailable
}
