//go:build acceptance

package acceptance

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// A new client does not know yet which member is a learner, so its first request can go there.
func TestFirstLockOfAClientThatListsALearnerFailsOver(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const waiters = 20
		c := start(t, cluster.Config{})
		lost, survivor := lostAndSurvivor(t, c, fault.Follower)
		learner, err := c.Add(harnessContext(t, setupTimeout), true)
		must(t, err)
		addRTT(t, c, 2*time.Millisecond)
		must(t, c.SetClientFault(learner, cluster.Fault{})) // It is the first to accept a connection.
		var holders, standbys []*contender
		for i := range waiters {
			cfg, lock := c.ClientConfig(), fmt.Sprint(lockName, i, "-")
			cfg.DialTimeout = 0 // Otherwise clientv3 makes a call of its own first.
			holders = append(holders, atMember(survivor, lock).queue(t, c))
			cli := newClient(t, cfg)
			standbys = append(standbys, contender{rpc: rpcOf(i), conn: cli.ActiveConnection(), lock: lock}.queue(t, c))
		}
		time.Sleep(time.Second)
		injectFault(t, fault.Cut, c, lost)
		must(t, c.SetClientFault(lost, cluster.Fault{})) // It is now nearer than the healthy voters.
		freeLocks(t, survivor, holders)
		time.Sleep(3 * time.Second)
		var failed failures
		for _, standby := range standbys {
			if standby.isHolder() {
				failed = append(failed, errors.Join(standby.failures...))
			} else {
				failed = append(failed, errors.New("it still waits"))
			}
		}
		failed.expectNone(t, "waiters")
	})
}

func TestLockOfAClientThatListsOnlyALearnerGetsItsRefusal(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		learner, err := c.Add(harnessContext(t, setupTimeout), true)
		must(t, err)
		lease, cfg := grantLease(t, leaderOf(t, c).Client().ActiveConnection()), c.ClientConfig()
		cfg.Endpoints = []string{learner.Endpoint()}
		_, err = lockCall.call(harnessContext(t, 2*time.Second), newClient(t, cfg).ActiveConnection(), lockName, lease)
		expectError(t, "Lock", err, rpctypes.ErrGRPCNotSupportedForLearner)
	})
}
