package scenario

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
)

const (
	// successorPoll is how often a follower is asked who leads.
	successorPoll = 5 * time.Millisecond
	// transferTime bounds how long raft drops writes before that follower names the successor.
	transferTime = 25 * time.Millisecond
)

// recordTransfer runs an action in which the leader hands over, and tells the verdict when that happened. The action
// cannot tell, because etcd looks for the successor only every 100 ms.
func (s *Stage) recordTransfer(ctx context.Context, from *cluster.Member, stopping bool, action func() error) error {
	followers, err := s.Cluster.Followers(ctx)
	if err != nil {
		return err
	}
	if len(followers) == 0 {
		return action()
	}
	ctx, cancel := context.WithCancel(ctx)
	var witness sync.WaitGroup
	witness.Go(func() {
		if awaitSuccessor(ctx, followers[0], from) {
			now := time.Now()
			s.facts.Transfers = append(s.facts.Transfers, verdict.Transfer{Period: habit.Period{From: now.Add(-transferTime), To: now}, Stopping: stopping})
		}
	})
	defer witness.Wait()
	defer cancel()
	defer clock.Sleep(ctx, transferTime)
	return action()
}

// awaitSuccessor reports whether the witness has named another leader before ctx ended.
func awaitSuccessor(ctx context.Context, witness, previous *cluster.Member) bool {
	maintenance := pb.NewMaintenanceClient(witness.Client().ActiveConnection())
	for clock.Sleep(ctx, successorPoll) {
		status, err := maintenance.Status(ctx, &pb.StatusRequest{})
		if err == nil && status.Leader != 0 && status.Leader != previous.ID() {
			return true
		}
	}
	return false
}
