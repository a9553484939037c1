package client

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// unaryCall is a call as an application's interceptor sees it.
type unaryCall struct {
	isRead bool
	reply  proto.Message
	send   func(ctx context.Context, reply proto.Message) error
}

func intercepting(f func(context.Context, unaryCall) error) []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(
		func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			// Concurrent attempts cannot share the variable in which clientv3 asks for the peer.
			opts = slices.DeleteFunc(slices.Clone(opts), func(o grpc.CallOption) bool { _, is := o.(grpc.PeerCallOption); return is })
			send := func(ctx context.Context, reply proto.Message) error {
				return invoke(ctx, method, req, reply, cc, opts...)
			}
			return f(ctx, unaryCall{isRead: method == pb.KV_Range_FullMethodName, reply: reply.(proto.Message), send: send})
		})}
}

func timeoutInterceptor(ctx context.Context, c unaryCall) error {
	ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	return c.send(ctx, c.reply)
}

// goroutineInterceptor gives up without ending its attempt, as circuit breakers do.
func goroutineInterceptor(ctx context.Context, c unaryCall) error {
	done := make(chan error, 1)
	go func() { done <- c.send(ctx, c.reply) }()
	select {
	case err := <-done:
		return err
	case <-time.After(600 * time.Millisecond):
		return status.Error(codes.DeadlineExceeded, "gave up")
	}
}

func retryInterceptor(ctx context.Context, c unaryCall) error {
	for c.isRead && ctx.Err() == nil {
		if timeoutInterceptor(ctx, c) == nil {
			return nil
		}
	}
	return c.send(ctx, c.reply)
}

func hedgingInterceptor(ctx context.Context, c unaryCall) error {
	if !c.isRead {
		return c.send(ctx, c.reply)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var answered atomic.Bool
	done := make(chan error, 1)
	attempt := func() {
		reply := &pb.RangeResponse{}
		if err := c.send(ctx, reply); !answered.Swap(true) {
			proto.Merge(c.reply, reply)
			done <- err
		}
	}
	go attempt()
	defer time.AfterFunc(50*time.Millisecond, attempt).Stop()
	return <-done
}

func tracingInterceptor(ctx context.Context, c unaryCall) error {
	return c.send(metadata.AppendToOutgoingContext(ctx, "traceparent", "1"), c.reply)
}

// withEachInterceptor runs a test with ordinary interceptors in each position, and a client that has settled.
func withEachInterceptor(t *testing.T, test func(*testing.T, *fakemember.Cluster, *clientv3.Client)) {
	for name, theirs := range map[string][]grpc.DialOption{
		"timeout": intercepting(timeoutInterceptor), "goroutine": intercepting(goroutineInterceptor),
		"retry": intercepting(retryInterceptor), "hedging": intercepting(hedgingInterceptor),
		"tracing": intercepting(tracingInterceptor), "ours again": nil,
	} {
		for position, connect := range map[string]func([]grpc.DialOption, Option) (*clientv3.Client, error){
			"before": func(theirs []grpc.DialOption, o Option) (*clientv3.Client, error) {
				return clientv3.New(ownConfig(theirs, DialOptions(o)))
			},
			"after": func(theirs []grpc.DialOption, o Option) (*clientv3.Client, error) {
				return clientv3.New(ownConfig(DialOptions(o), theirs))
			},
			"New": func(theirs []grpc.DialOption, o Option) (*clientv3.Client, error) { return New(ownConfig(theirs), o) },
		} {
			t.Run(name+"/"+position, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := fakemember.New(ownEndpoints...)
					defer c.Close()
					options := theirs
					if options == nil {
						options = DialOptions(WithDialer(c.Dial))
					}
					cli, err := connect(options, WithDialer(c.Dial))
					if err != nil {
						t.Fatal(err)
					}
					defer cli.Close()
					Health(cli) // This connects, and keeps the prober awake.
					time.Sleep(2 * time.Second)
					test(t, c, cli)
				})
			})
		}
	}
}

func stallAll(c *fakemember.Cluster, d time.Duration) {
	set := func(lost bool) {
		for _, m := range c.Members {
			c.Set(func() { m.Lost = lost })
		}
	}
	set(true)
	time.AfterFunc(d, func() { set(false) })
}

// stallNextWrite stalls the members just after an answer, which spares the next write its check. So that is sent.
func stallNextWrite(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client, d time.Duration) {
	if _, err := cli.Get(t.Context(), "key"); err != nil {
		t.Fatal(err)
	}
	stallAll(c, d)
}

func TestInterceptorsCauseNoSecondWrite(t *testing.T) {
	withEachInterceptor(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		stallNextWrite(t, c, cli, 700*time.Millisecond)
		_, err := cli.Put(t.Context(), "key", "value")
		time.Sleep(2 * time.Second)
		if sent, _ := c.Puts(); sent != 1 || (err != nil && !OutcomeUnknown(err)) {
			t.Errorf("the Put was sent %d times and ended with %v", sent, err)
		}
	})
}

func TestInterceptorsLeaveTheCallersDeadlineAsItIs(t *testing.T) {
	withEachInterceptor(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		stallNextWrite(t, c, cli, time.Second)
		soon := func() context.Context {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(10*time.Millisecond, cancel)
			return ctx
		}
		if _, err := cli.Put(soon(), "key", "value"); !errors.Is(err, context.Canceled) {
			t.Errorf("clientv3 returns %v, want the error of the context", err)
		}
		if _, err := pb.NewKVClient(cli.ActiveConnection()).Put(soon(), &pb.PutRequest{}); status.Code(err) != codes.Canceled {
			t.Errorf("a generated client returns %v, want gRPC's status", err)
		}
	})
}

func TestReplyMessageCanBeUsedForAnotherWrite(t *testing.T) {
	withEachInterceptor(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		stallNextWrite(t, c, cli, 50*time.Millisecond)
		reply := &pb.PutResponse{}
		for _, timeout := range []time.Duration{10 * time.Millisecond, time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			err := cli.ActiveConnection().Invoke(ctx, pb.KV_Put_FullMethodName, &pb.PutRequest{}, reply)
			if (err == nil) != (timeout == time.Second) {
				t.Errorf("with a timeout of %v: %v", timeout, err)
			}
		}
	})
}

func TestInterceptorsKeepTheProtection(t *testing.T) {
	withEachInterceptor(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		if health, warnings := Health(cli), Warnings(cli); len(health) != 3 || !health[0].Leads || len(warnings) > 0 {
			t.Errorf("health %v and warnings %v, want three members, the leader and no warning", health, warnings)
		}
		for range 5 {
			stallAll(c, 500*time.Millisecond)
			if _, err := cli.Get(t.Context(), "key"); err != nil {
				t.Errorf("a Get in a stall failed: %v", err)
			}
			time.Sleep(time.Second)
		}
		if failed := failedGets(t, c, cli); failed > 0 {
			t.Errorf("%d of 30 Gets failed while a follower had no quorum", failed)
		}
	})
}
