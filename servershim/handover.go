package servershim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/slowleader"
)

// maxHandoverTime has room for a survey in which one of the other shims does not answer, and then for the transfer.
const maxHandoverTime = 2500 * time.Millisecond

// pauseRemedy is for a rollout that outruns the DNS cache, in which the shim finds the others at their old addresses.
const pauseRemedy = "if other members have just restarted, wait longer between restarts (minReadySeconds in Kubernetes)"

// errOnlyVoter is no reason for a warning, because such a cluster is down during any restart.
var errOnlyVoter = errors.New("the member is the only voter")

// handoverTimeout leaves at least half of a drain to the clients, so that a failed handover does not prolong the stop.
func handoverTimeout(drainTime time.Duration) time.Duration {
	if drainTime == 0 {
		return maxHandoverTime
	}
	return min(maxHandoverTime, drainTime/2)
}

// watchHandover returns a function that reports whether a stop at that moment calls for a handover.
func watchHandover(cfg Config) (isDue func() bool, stop func()) {
	if !cfg.Handover || cfg.HandoverSignal == nil {
		return func() bool { return cfg.Handover }, func() {}
	}
	received := make(chan os.Signal, 1)
	signal.Notify(received, cfg.HandoverSignal)
	return func() bool { return len(received) > 0 }, func() { signal.Stop(received) }
}

// handOver transfers the leadership away from a member that is about to stop, or logs why it cannot.
//
// It has to come before the drain. During a transfer, the leader refuses its own clients' writes with an error that they
// can safely retry, but it silently drops the writes that followers forward. A drain sends all writes through followers.
//
// A transfer can fail a write of the official client, so under systemd a restart of the shim alone causes none.
func (s *Shim) handOver(timeout time.Duration) {
	self := s.state()
	if self.Learner || (slowleader.Facts{Self: self}).Follows() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	began := time.Now()
	successor, err := s.transferToSuccessor(ctx, self)
	switch {
	case err == nil:
		s.log.Info("handed over the leadership", "from", self.Member, "to", successor, "took", time.Since(began).Round(time.Millisecond),
			"event", "leadership_moved")
	case !errors.Is(err, errOnlyVoter):
		s.log.Warn("the leadership is not handed over", "reason", err, "event", "leadership_not_moved")
	}
}

func (s *Shim) transferToSuccessor(ctx context.Context, self healthsvc.State) (membership.ID, error) {
	etcd, ok := s.src.(slowleader.Member)
	switch {
	case !ok:
		return 0, errors.New("the source cannot transfer the leadership: use servershim.Serve or package inproc")
	case hasLostQuorum(self):
		return 0, fmt.Errorf("the member has no quorum: %s", self.Reason)
	case self.Leader == 0:
		return 0, fmt.Errorf("the shim does not know which member leads: if etcd has authentication, %s", rootRemedy)
	}
	successor, err := s.findSuccessor(ctx, etcd, self)
	if err != nil {
		return 0, err
	}
	switch err := etcd.TransferTo(ctx, successor); {
	case membership.IsAuthError(err):
		return 0, fmt.Errorf("etcd refuses MoveLeader (%w): %s", err, rootRemedy)
	case err != nil:
		return 0, fmt.Errorf("transfer to %v: %w", successor, err)
	}
	return successor, nil
}

// hasLostQuorum tells a loss from a late quorum check, which a burst of writes can cause at a leader that still serves.
// Refusing the handover then would gain nothing, because etcd transfers anyway when it stops.
func hasLostQuorum(self healthsvc.State) bool {
	servesAsLeader := self.Serving && self.Leader == self.Member
	return !self.Quorum && !servesAsLeader
}

// findSuccessor asks the other shims, because only they know whether their members are about to stop too.
func (s *Shim) findSuccessor(ctx context.Context, etcd slowleader.Member, self healthsvc.State) (membership.ID, error) {
	peerShims, err := parsePeerShims(s.opts.PeerShims)
	if err != nil {
		return 0, err
	}
	roster, err := etcd.Members(ctx)
	if err != nil {
		return 0, fmt.Errorf("ask etcd for its members: %w", err)
	}
	peers, err := slowleader.Survey(ctx, etcd, roster, peerShims)
	if err != nil {
		return 0, fmt.Errorf("%w: %s; otherwise %s", err, pauseRemedy, peersRemedy)
	}
	if len(peers) == 0 {
		return 0, errOnlyVoter
	}
	successors := slowleader.Facts{Self: self, Peers: peers}.Successors()
	if len(successors) == 0 {
		return 0, fmt.Errorf("no other voter is healthy and up to date (%s)", describePeers(peers))
	}
	return successors[0].Member, nil
}
