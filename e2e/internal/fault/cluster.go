package fault

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These faults concern the whole cluster, so no failover avoids them.

// RaiseAlarm has etcd refuse writes, as it does when the member's database is full or corrupt.
func RaiseAlarm(ctx context.Context, m *cluster.Member, alarm pb.AlarmType) (disarm func() error, err error) {
	request := func(action pb.AlarmRequest_AlarmAction) error {
		maintenance := pb.NewMaintenanceClient(m.Client().ActiveConnection())
		_, err := maintenance.Alarm(ctx, &pb.AlarmRequest{Action: action, MemberID: m.ID(), Alarm: alarm})
		return err
	}
	return func() error { return request(pb.AlarmRequest_DEACTIVATE) }, request(pb.AlarmRequest_ACTIVATE)
}

// CutAll partitions each member from all others. Clients still reach them.
func CutAll(c *cluster.Cluster) (heal func() error, err error) {
	set := func(f cluster.Fault) (err error) {
		for _, m := range c.Members() {
			err = errors.Join(err, c.SetPeerFault(m, f))
		}
		return err
	}
	return func() error { return set(cluster.Fault{}) }, set(cluster.Fault{Drop: true})
}
