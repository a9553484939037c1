package client_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// breakablePath remembers the data connections of a client that discovers the members.
type breakablePath struct {
	*network
	open []net.Conn
}

func (p *breakablePath) dialOptions() []grpc.DialOption {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := p.Dial(ctx, address)
		if isData := credentials.ClientHandshakeInfoFromContext(ctx).Attributes != nil; err == nil && isData {
			p.Set(func() { p.open = append(p.open, conn) })
		}
		return conn, err
	}
	return client.DialOptions(client.WithDiscovery(), client.WithDialer(dial), client.WithLogger(p.logger))
}

func (p *breakablePath) breakDataConnections() {
	var broken []net.Conn
	p.Set(func() { broken, p.open = p.open, nil })
	for _, conn := range broken {
		conn.Close()
	}
}

// ResetConnectBackoff reads gRPC's map of subchannels without its lock, so the process crashes if one is added meanwhile.
func TestResetConnectBackoffIsSafeWhileDiscoveredMembersReconnect(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		path := &breakablePath{network: n}
		cli := n.connect(t, clientv3.Config{DialOptions: path.dialOptions()})
		expectAnswers(t, cli, put)
		for range 20 {
			time.Sleep(time.Second)
			var resets sync.WaitGroup
			resets.Go(func() {
				for range 2000 {
					cli.ActiveConnection().ResetConnectBackoff()
				}
			})
			path.breakDataConnections()
			resets.Wait()
		}
		expectAnswers(t, cli, localGet, 1, 2, 3)
	})
}

// pausingPolicy is our policy, with a hook that holds a call up between its pick and gRPC's lookup of the connection.
type pausingPolicy struct{ balancer.ConfigParser }

func init() { balancer.Register(pausingPolicy{balancer.Get(picker.Name).(balancer.ConfigParser)}) }

func (pausingPolicy) Name() string { return "pausing" }

func (pausingPolicy) Build(channel balancer.ClientConn, opts balancer.BuildOptions) balancer.Balancer {
	return balancer.Get(picker.Name).Build(pausingChannel{channel}, opts)
}

type pausingChannel struct{ balancer.ClientConn }

func (c pausingChannel) UpdateState(state balancer.State) {
	state.Picker = pausingPicker{state.Picker}
	c.ClientConn.UpdateState(state)
}

// afterPickKey is the context key of the function that runs after each pick of a call.
type afterPickKey struct{}

type pausingPicker struct{ balancer.Picker }

func (p pausingPicker) Pick(info balancer.PickInfo) (balancer.PickResult, error) {
	result, err := p.Picker.Pick(info)
	if pause, exists := info.Ctx.Value(afterPickKey{}).(func()); exists && err == nil {
		pause()
	}
	return result, err
}

func TestCallThatIsHeldUpAfterItsPickReachesNoOtherCluster(t *testing.T) {
	for name, call := range map[string]func(context.Context, *grpc.ClientConn) (*pb.ResponseHeader, error){
		"Put": func(ctx context.Context, conn *grpc.ClientConn) (*pb.ResponseHeader, error) {
			r, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("key")})
			return r.GetHeader(), err
		},
		"Watch": func(ctx context.Context, conn *grpc.ClientConn) (*pb.ResponseHeader, error) {
			stream, err := pb.NewWatchClient(conn).Watch(ctx)
			if err != nil {
				return nil, err
			}
			_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{}}})
			r, err := stream.Recv()
			return r.GetHeader(), err
		},
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				config, err := json.Marshal(picker.Config{Discovery: discovery.Always})
				if err != nil {
					t.Fatal(err)
				}
				path := &breakablePath{network: n}
				policy := grpc.WithDefaultServiceConfig(fmt.Sprintf(`{"loadBalancingConfig":[{"pausing":%s}]}`, config))
				cli := n.connect(t, clientv3.Config{DialOptions: append(path.dialOptions(), policy)})
				expectAnswers(t, cli, put)
				time.Sleep(10 * time.Second)

				var stranger *fakemember.Member
				passAddressesOn := sync.OnceFunc(func() {
					n.Set(func() {
						stranger = n.add(foreign)
						for _, m := range n.Members[:3] {
							n.Routes[m.Address] = []*fakemember.Member{stranger}
						}
					})
					path.breakDataConnections()
					time.Sleep(10 * time.Millisecond)
				})
				ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), afterPickKey{}, passAddressesOn), 5*time.Second)
				defer cancel()
				if header, err := call(ctx, cli.ActiveConnection()); err != nil || header.GetClusterId() != ours || stranger.Requests(name) > 0 {
					t.Errorf("got %v and the error %v, want a response from our cluster through the service address", header, err)
				}
			})
		})
	}
}
