package servershim

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/coreos/go-semver/semver"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/membership"
)

// quietChecks makes the quorum checks of a distant member without the warning that etcd logs for a slow read.
//
// A linearizable read first waits for the read index and then reads locally. A linearizable MemberList does
// the first half and is not logged, and a serializable read does the second half quickly.
type quietChecks struct {
	possible atomic.Bool // etcd 3.4 would ignore the flag, and answer without a quorum.
	needed   atomic.Bool // The latest check has passed, but slowly, or the distance is not known yet.
}

// noteVersion takes the version from the latest Status, which is empty if that has failed.
func (q *quietChecks) noteVersion(version string) {
	v, err := semver.NewVersion(version)
	q.possible.Store(err == nil && !v.LessThan(semver.Version{Major: 3, Minor: 5}))
}

// presumeDistant makes the next check a quiet one if this version of etcd allows it. That check measures the distance.
func (q *quietChecks) presumeDistant(version string) {
	q.noteVersion(version)
	q.needed.Store(true)
}

func (q *quietChecks) check(ctx context.Context, conn grpc.ClientConnInterface) (membership.Report, error) {
	check, began := membership.CheckQuorum, time.Now()
	if q.possible.Load() && q.needed.Load() {
		check = checkInTwoHalves
	}
	report, err := check(ctx, conn)
	q.needed.Store(err == nil && time.Since(began) >= distantRoundTrip)
	return report, err
}

// checkInTwoHalves makes a quorum check that etcd does not log as slow: a linearizable MemberList, and then a serializable
// read. [quietChecks] uses it from etcd 3.5 on, after a check that has passed in distantRoundTrip or more, and while the
// member is presumed to be distant.
func checkInTwoHalves(ctx context.Context, conn grpc.ClientConnInterface) (membership.Report, error) {
	withLeader := metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	_, err := pb.NewClusterClient(conn).MemberList(withLeader, &pb.MemberListRequest{Linearizable: true})
	switch {
	case membership.IsAuthError(err):
		return membership.CheckQuorum(ctx, conn) // Only the refusal of a read is known to follow the read index.
	case err != nil:
		return membership.Report{}, err
	}
	report, err := membership.CheckRead(ctx, conn)
	report.Quorum = err == nil
	return report, err
}
