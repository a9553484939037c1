//go:build acceptance

package partitiontest_test

import (
	"context"
	"testing"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/partitiontest"
)

// Two instances of an application elect a primary. The primary must keep its role and keep working while an
// etcd member is partitioned, and the standby must take over when the primary resigns.
//
// Copy this file into your own module to start from, and delete its build constraint, or go test will ignore it.
// With clientv3.New in place of client.New, it fails.
func TestElectionSurvivesPartition(t *testing.T) {
	t.Parallel()
	c := partitiontest.NewCluster(t)
	primary, standby := newCandidate(t, c), newCandidate(t, c)
	if err := primary.Campaign(t.Context(), "primary"); err != nil {
		t.Fatal(err)
	}
	standbyElected := make(chan error, 1)
	go func() { standbyElected <- standby.Campaign(t.Context(), "standby") }()

	c.Follower().Isolate()

	// The partition outlasts the sessions' TTL, so the test passes only if both leases are renewed.
	for end := time.Now().Add(sessionTTL + time.Second); time.Now().Before(end); {
		select {
		case err := <-standbyElected:
			t.Fatalf("the standby's campaign ended while the primary was alive: %v", err)
		case <-time.After(200 * time.Millisecond):
		}
		if err := primary.Proclaim(callContext(t), "still primary"); err != nil {
			t.Fatalf("the primary cannot work during the partition: %v", err)
		}
	}

	if err := primary.Resign(callContext(t)); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-standbyElected:
		if err != nil {
			t.Fatal(err)
		}
	case <-callContext(t).Done():
		t.Fatal("the standby did not take over during the partition")
	}

	c.Heal()

	if err := standby.Proclaim(callContext(t), "new primary"); err != nil {
		t.Fatalf("the new primary lost its role: %v", err)
	}
}

const sessionTTL = 4 * time.Second

func newCandidate(t *testing.T, c *partitiontest.Cluster) *concurrency.Election {
	cli, err := client.New(c.Config())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cli.Close() })
	session, err := concurrency.NewSession(cli, concurrency.WithTTL(int(sessionTTL.Seconds())))
	if err != nil {
		t.Fatal(err)
	}
	return concurrency.NewElection(session, "/primary")
}

func callContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	t.Cleanup(cancel)
	return ctx
}
