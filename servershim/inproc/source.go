package inproc

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/errors"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
	"github.com/quorumwise/quorumwise/servershim/internal/slowleader"
)

// source asks the server without a connection, and so without permissions.
type source struct {
	*etcdserver.EtcdServer
	tls transport.TLSInfo // of the member's client port, used towards other members' shims
}

var _ slowleader.Member = source{}

func (s source) CheckQuorum(ctx context.Context) (membership.Report, error) {
	if s.isLearner() {
		return membership.Report{Learner: true}, rpctypes.ErrGRPCNotSupportedForLearner
	}
	if err := s.LinearizableReadNotify(ctx); err != nil {
		return membership.Report{}, err
	}
	return s.CheckRead(ctx)
}

func (s source) CheckRead(ctx context.Context) (membership.Report, error) {
	select {
	case <-s.StoppingNotify():
		return membership.Report{}, errors.ErrStopped // the store is closed
	default:
	}
	_, err := s.KV().Range(ctx, []byte{0}, nil, mvcc.RangeOptions{CountOnly: true})
	return membership.Report{Cluster: membership.ID(s.Cluster().ID()), Member: membership.ID(s.MemberID()), Term: s.Term()}, err
}

func (s source) Status(context.Context) (membership.Report, error) {
	r := membership.Report{
		Cluster: membership.ID(s.Cluster().ID()), Member: membership.ID(s.MemberID()),
		Leader: membership.ID(s.Leader()), Term: s.Term(),
	}
	for _, a := range s.Alarms() {
		r.Alarms = append(r.Alarms, a.GetAlarm().String())
		if a.GetAlarm() == pb.AlarmType_CORRUPT && membership.ID(a.GetMemberID()) == r.Member {
			r.Corrupt = true
		}
	}
	return r, nil
}

// isLearner avoids the server's IsLearner, which panics once the member is removed.
func (s source) isLearner() bool {
	self := s.Cluster().Member(s.MemberID())
	return self != nil && self.IsLearner
}

// ReadMetrics reads the default registry, where etcd keeps its metrics. Members in one process
// share them, so their disks look alike.
func (s source) ReadMetrics(context.Context) (etcdmetrics.Reading, error) {
	// A failing collector of the application does not affect etcd's metrics.
	families, _ := prometheus.DefaultGatherer.Gather()
	reading, err := etcdmetrics.Extract(families)
	reading.Member, reading.Learner = membership.ID(s.MemberID()), s.isLearner()
	return reading, err
}

// Ping gives up the CPU and waits to get it back, as a goroutine does in an fsync.
func (source) Ping(context.Context) { time.Sleep(time.Millisecond) }

func (s source) Members(context.Context) (membership.Roster, error) {
	roster := membership.Roster{Cluster: membership.ID(s.Cluster().ID()), Responder: membership.ID(s.MemberID())}
	for _, m := range s.Cluster().Members() {
		roster.Members = append(roster.Members, membership.Member{
			ID: membership.ID(m.ID), Name: m.Name, Learner: m.IsLearner, ClientURLs: m.ClientURLs, PeerURLs: m.PeerURLs,
		})
	}
	return roster, nil
}

func (source) CheckPermission(context.Context) error { return nil }

func (s source) TransferTo(ctx context.Context, target membership.ID) error {
	if s.Leader() != s.MemberID() {
		return errors.ErrNotLeader // Raft would forward the request and depose the new leader.
	}
	return s.MoveLeader(ctx, uint64(s.MemberID()), uint64(target))
}

func (source) ShimsOf(clientURL endpoint.Endpoint) []endpoint.Endpoint {
	return []endpoint.Endpoint{clientURL}
}

func (s source) DialShim(shim endpoint.Endpoint) (*grpc.ClientConn, error) {
	creds := insecure.NewCredentials()
	if shim.UsesTLS(!s.tls.Empty()) {
		cfg, err := s.tls.ClientConfig()
		if err != nil {
			return nil, err
		}
		creds = credentials.NewTLS(cfg)
	}
	return grpc.NewClient(shim.Target(), grpc.WithTransportCredentials(creds), grpc.WithNoProxy(), grpc.WithDisableServiceConfig())
}

// Limitation says that an embedded shim leaves the peer connections alone.
func (source) Limitation() healthsvc.Warning {
	return healthsvc.Warning{
		Cause:  healthsvc.CauseLateWritesOff,
		Detail: "late writes are not dropped: a shim inside etcd does not reset peer connections",
		Remedy: "run quorumshim serve with CAP_NET_ADMIN beside the program",
	}
}
