package client_test

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
)

func TestStatusGoesToTheFirstEndpointWhileItIsHealthy(t *testing.T) {
	for name, tt := range map[string]struct {
		endpoints []string
		options   []client.Option
	}{
		"listed":     {endpoints: []string{"m3:2379", "m1:2379", "m2:2379"}},
		"discovered": {endpoints: []string{"m3:2379"}, options: []client.Option{client.WithDiscovery()}},
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				cli := n.connect(t, clientv3.Config{Endpoints: tt.endpoints}, tt.options...)
				expectStatusOf := func(want uint64, when string) {
					t.Helper()
					for range 20 { // A client at rest does not check the members.
						time.Sleep(time.Second)
						client.Health(cli)
					}
					resp, err := pb.NewMaintenanceClient(cli.ActiveConnection()).Status(t.Context(), &pb.StatusRequest{})
					if err != nil || resp.Header.MemberId != want {
						t.Errorf("%s: got %v, %v, want the status of member %d", when, resp, err, want)
					}
				}
				expectStatusOf(3, "at the start")
				n.Set(func() { n.Members[2].CutOff = true })
				expectStatusOf(1, "in a partition")
				n.Set(func() { n.Members[2].CutOff = false })
				expectStatusOf(3, "after the partition")
				cli.SetEndpoints("m1:2379", "m2:2379", "m3:2379")
				expectStatusOf(3, "after a change of the order")
				cli.SetEndpoints("m2:2379", "m1:2379")
				expectStatusOf(2, "after the removal of the first endpoint")
			})
		})
	}
}
