package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// stub is a client as other languages write them: one connection, one login, and no retry below the application.
type stub struct {
	app    *app
	number int
	conn   *grpc.ClientConn
	token  string // It is set before the workers start, and empty without passwords.
}

// stubReconnect keeps a reference from failing long after its member is back, which would excuse our failures.
var stubReconnect = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: pace, Multiplier: 2, MaxDelay: time.Second},
	MinConnectTimeout: 20 * time.Second, // gRPC's default
}

func (s *stub) connect(address string) (err error) {
	a, security := s.app, insecure.NewCredentials()
	if a.Certs != (cluster.Certs{}) {
		config, err := a.Certs.Config()
		if err != nil {
			return err
		}
		security = credentials.NewTLS(config)
	}
	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(security), grpc.WithConnectParams(stubReconnect), grpc.WithNoProxy(),
		grpc.WithUnaryInterceptor(s.interceptCall), grpc.WithStreamInterceptor(s.interceptStream),
	}
	if a.dial != nil {
		opts = append(opts, grpc.WithContextDialer(a.dial))
	}
	if s.conn, err = grpc.NewClient("passthrough:///"+address, opts...); err != nil {
		return err
	}
	a.companions.all = append(a.companions.all, s.conn)
	if err := a.do(s.logIn); err != nil {
		return err
	}
	return a.firstCall(s.kv())
}

func (s *stub) logIn(ctx context.Context) error {
	if !s.app.Auth {
		return nil
	}
	resp, err := pb.NewAuthClient(s.conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: cluster.AppUser, Password: cluster.AppPassword})
	s.token = resp.GetToken()
	return err
}

func (s *stub) withToken(ctx context.Context) context.Context {
	if s.token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, string(s.app.Habits.Stubs.Header), s.token)
}

// interceptCall also converts etcd's errors, so that they are recorded as those of clientv3 are.
func (s *stub) interceptCall(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return rpctypes.Error(invoke(s.withToken(ctx), method, req, reply, cc, opts...))
}

func (s *stub) interceptStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(s.withToken(ctx), desc, cc, method, opts...)
}

// start returns when the client's watch has been created or refused.
func (s *stub) start(workers *sync.WaitGroup) {
	habits := s.app.Habits
	unanswered, answered := context.WithCancel(s.app.stop)
	defer answered()
	workers.Go(func() { s.watch(answered) })
	<-unanswered.Done()
	workers.Go(func() { s.repeat(habit.StubGet, Get) })
	workers.Go(func() { s.repeat(habit.StubPut, Put) })
	workers.Go(s.lease)
	if habits.Stubs.ReadBack {
		workers.Go(s.readBack)
	}
	if habits.Stubs.Hasty {
		workers.Go(s.hurry)
	}
	if habits.Stubs.Abandoned > 0 && s.number == 0 {
		s.abandonWatches()
	}
	if habits.LockRPCs {
		s.startContenders(workers)
	}
}

func (s *stub) key(name string) string { return fmt.Sprint(s.app.Prefix, "stub/", s.number, "/", name) }

// kv only builds the requests. It has none of clientv3's retries, which belong to the connection.
func (s *stub) kv() clientv3.KV { return clientv3.NewKVFromKVClient(pb.NewKVClient(s.conn), nil) }

// repeat reads or writes the client's key.
func (s *stub) repeat(kind habit.Kind, what What) {
	a, kv := s.app, s.kv()
	for n := 0; a.pause(a.stop, habitPace); n++ {
		r := Record{Worker: kind.Worker(s.number), What: what, Key: s.key("value")}
		if what == Put {
			r.Value = fmt.Sprint("stub ", n)
		}
		a.call(r, func(ctx context.Context, r *Record) error { return getOrPut(ctx, kv, r) })
	}
}
