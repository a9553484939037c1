//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A new client does not know yet which member is a learner, so its first stream can go there.
func TestFirstWatchOfAClientThatListsALearnerFailsOver(t *testing.T) {
	t.Parallel()
	for name, toVoters := range map[string]time.Duration{"equally near": time.Millisecond, "distant voters": 40 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				learner, err := c.Add(harnessContext(t, setupTimeout), true)
				must(t, err)
				setAllClientFaults(t, c, cluster.Fault{Delay: toVoters})
				must(t, c.SetClientFault(learner, cluster.Fault{Delay: time.Millisecond}))
				watches := make(failures, 100)
				for i := range watches {
					watches[i] = watchWithNewClient(t, c.ClientConfig())
				}
				watches.expectNone(t, "watches")
			})
		})
	}
}

func TestWatchOfAClientThatListsOnlyALearnerGetsItsRefusalAfterFewAttempts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		learner, err := c.Add(harnessContext(t, setupTimeout), true)
		must(t, err)
		cfg, attempts := c.ClientConfig(), 0
		cfg.Endpoints = []string{learner.Endpoint()}
		cfg.DialOptions = append(cfg.DialOptions, grpc.WithStatsHandler(watchCounter{count: &attempts}))
		expectError(t, "Watch", watchWithNewClient(t, cfg), rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner))
		if attempts < 2 || attempts > 40 {
			t.Errorf("the watch has opened %d streams, want about 20", attempts)
		}
	})
}

// watchCounter is a stats.Handler that counts the watch streams of a client, which must open them one at a time.
type watchCounter struct{ count *int }

func (c watchCounter) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	if info.FullMethodName == pb.Watch_Watch_FullMethodName {
		*c.count++
	}
	return ctx
}

func (watchCounter) HandleRPC(context.Context, stats.RPCStats)                         {}
func (watchCounter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (watchCounter) HandleConn(context.Context, stats.ConnStats)                       {}

func watchWithNewClient(t *testing.T, cfg clientv3.Config) error {
	cli := newClient(t, cfg, client.WithLogger(slog.New(slog.DiscardHandler)))
	defer cli.Close()
	r := <-cli.Watch(harnessContext(t, 5*time.Second), "key", clientv3.WithCreatedNotify())
	if r.Err() == nil && !r.Created {
		return errors.New("the watch was not created")
	}
	return r.Err()
}

func TestOnlyVoterBesideALearnerCausesAWarning(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{Members: 1})
		learner, err := c.Add(harnessContext(t, setupTimeout), true)
		must(t, err)
		a := &incidentApp{t: t}
		if via == viaGateway {
			a.gateway = gatewayStart(t, c, c.Endpoints(), "--grpc")
		} else {
			a.cli = newClient(t, c.ClientConfig())
		}
		eventually(t, time.Minute, "there is a warning", func() bool { return a.warns(client.CauseSingleMember) })
		must(t, c.Promote(t.Context(), learner))
		eventually(t, time.Minute, "the warning ends", func() bool { return !a.warns(client.CauseSingleMember) })
	})
}
