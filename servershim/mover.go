package servershim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
	"unicode"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/slowleader"
)

const (
	prepareInterval = time.Minute     // between two tests of whether a transfer would be possible
	adminTimeout    = 5 * time.Second // for a call that may include a login on a slow member
	pingsPerSample  = 10
	maxPingGap      = 40 * time.Millisecond
)

// These are the remedies for what prevents a leadership transfer.
const (
	rootRemedy  = "give the shim the --user or the client certificate of a user with the root role"
	peersRemedy = "run a shim beside every member and let the shims reach each other; if their ports differ, list them in --peer-shims"
)

// mover carries out the decisions of package slowleader. It runs on the sampler's goroutine.
type mover struct {
	shim      *Shim
	etcd      slowleader.Member
	peerShims []endpoint.Endpoint

	preparation  *retrySchedule
	preparedTerm uint64             // the term of the latest preparation
	roster       membership.Roster  // as of the latest preparation
	permitted    bool               // etcd has confirmed that the shim may transfer the leadership
	verdict      slowleader.Verdict // the latest, so that only changes are logged
}

// newMover returns nil if the shim should not or cannot replace a slow leader.
func (s *Shim) newMover() *mover {
	if !s.opts.MoveSlowLeader {
		return nil
	}
	etcd, ok := s.src.(slowleader.Member)
	if !ok {
		s.warnings.set(transferWarning(errors.New("the source cannot transfer the leadership"), "use servershim.Serve or package inproc"))
		return nil
	}
	peerShims, err := parsePeerShims(s.opts.PeerShims)
	if err != nil {
		s.warnings.set(transferWarning(err, "correct the list"))
		return nil
	}
	return &mover{shim: s, etcd: etcd, peerShims: peerShims, preparation: newRetrySchedule(time.Second, prepareInterval)}
}

func parsePeerShims(list string) ([]endpoint.Endpoint, error) {
	var shims []endpoint.Endpoint
	for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		shim, err := endpoint.ParseShim(text)
		if err != nil {
			return nil, fmt.Errorf("--peer-shims: %w", err)
		}
		shims = append(shims, shim)
	}
	return shims, nil
}

func transferWarning(err error, remedy string) healthsvc.Warning {
	return healthsvc.Warning{Cause: healthsvc.CauseLeaderTransfer, Detail: "a slow leader cannot be replaced: " + err.Error(), Remedy: remedy}
}

// ping returns the mean of several pings at random moments. A member that is short of CPU answers
// some at once and others very late.
func (m *mover) ping(ctx context.Context) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, slowleader.SampleInterval/2)
	defer cancel()
	var total time.Duration
	for n := 1; ; n++ {
		time.Sleep(rand.N(maxPingGap))
		began := time.Now()
		m.etcd.Ping(ctx)
		total += time.Since(began)
		if n == pingsPerSample || ctx.Err() != nil {
			return total / time.Duration(n)
		}
	}
}

// prepare reports what would prevent a transfer, before one is needed. It also runs in each new
// term, so that all shims learn of a transfer and the cool-down outlives the shim that made it.
func (m *mover) prepare(ctx context.Context) {
	state := m.shim.state()
	due := m.preparation.due() || state.Term != m.preparedTerm
	if !due || !state.Quorum {
		return
	}
	m.preparedTerm = state.Term
	surveyErr := m.findPeers(ctx)
	permissionErr := m.checkPermission(ctx)
	m.preparation.record(surveyErr == nil && permissionErr == nil)
	switch {
	case ctx.Err() != nil:
	case membership.IsAuthError(permissionErr):
		m.shim.warnings.set(transferWarning(fmt.Errorf("etcd refuses MoveLeader: %w", rpctypes.Error(permissionErr)), rootRemedy))
	case surveyErr != nil:
		m.shim.warnings.suspect(transferWarning(surveyErr, peersRemedy), m.preparation)
	case permissionErr == nil:
		m.shim.warnings.clear(healthsvc.CauseLeaderTransfer)
	}
}

// checkPermission does not repeat a successful test, which counts as a failed call in etcd's metrics.
func (m *mover) checkPermission(ctx context.Context) error {
	if m.permitted {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	err := m.etcd.CheckPermission(ctx)
	m.permitted = err == nil
	return err
}

// findPeers refreshes the member list and tests whether other shims answer. Decisions use this
// list, because with authentication a MemberList call waits for the slow disk.
func (m *mover) findPeers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	roster, err := m.etcd.Members(ctx)
	if err != nil {
		return fmt.Errorf("ask etcd for its members: %w", err)
	}
	m.roster = roster
	_, err = m.survey(ctx)
	return err
}

// survey asks the other voters' shims for their states, at --peer-shims or else where [remote.ShimsOf] says. It adopts the
// latest transfer that any of them knows of, so that [slowleader.CoolDown] outlasts the restart of a shim.
func (m *mover) survey(ctx context.Context) ([]healthsvc.State, error) {
	peers, err := slowleader.Survey(ctx, m.etcd, m.roster, m.peerShims)
	m.setLastTransfer(slowleader.Facts{Self: m.shim.state(), Peers: peers}.LastTransfer())
	return peers, err
}

func (m *mover) setLastTransfer(at time.Time) {
	m.shim.update(func(own *member) { own.leaderMoved = at })
}

// consider decides on a new sample. It asks the other shims only if nothing but a target is missing.
func (m *mover) consider(ctx context.Context, samples []slowleader.Sample) {
	facts := slowleader.Facts{Self: m.shim.state(), Samples: samples}
	verdict, target := slowleader.Decide(time.Now(), facts)
	if verdict == slowleader.NoTarget {
		facts.Peers, _ = m.survey(ctx) // A failure leaves no target, and prepare reports it.
		verdict, target = slowleader.Decide(time.Now(), facts)
	}
	switch verdict {
	case slowleader.Transfer:
		m.transfer(ctx, facts.Self, target)
	case slowleader.NotLeader, slowleader.NotSlow, m.verdict:
	default:
		m.shim.log.Warn("the disk is slow, but the leadership stays", "reason", verdict,
			"disk_latency", facts.Self.DiskLatency, "peers", describePeers(facts.Peers), "event", "leadership_not_moved")
	}
	m.verdict = verdict
}

func describePeers(peers []healthsvc.State) string {
	var lines []string
	for _, peer := range peers {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%v: %v %s", peer.Member, peer.DiskLatency, peer.Why())))
	}
	return strings.Join(lines, "; ")
}

func (m *mover) transfer(ctx context.Context, self, target healthsvc.State) {
	if m.checkPermission(ctx) != nil {
		return // prepare reports it.
	}
	ctx, cancel := context.WithTimeout(ctx, adminTimeout+m.shim.member.election)
	defer cancel()
	log := m.shim.log.With("from", self.Member, "disk_latency", self.DiskLatency, "to", target.Member, "target_disk_latency", target.DiskLatency)
	// A failed attempt starts the cool-down too, because the leader takes no writes while it tries.
	began := time.Now()
	m.setLastTransfer(began)
	if err := m.etcd.TransferTo(ctx, target.Member); err != nil {
		m.permitted = !membership.IsAuthError(err)
		m.shim.metrics.failedTransfers.Inc()
		log.Error("could not move the leadership away from a slow disk", "error", err, "event", "leadership_not_moved")
		return
	}
	m.shim.metrics.transfers.Inc()
	log.Warn("moved the leadership away from a slow disk", "took", time.Since(began).Round(time.Millisecond), "event", "leadership_moved")
}
