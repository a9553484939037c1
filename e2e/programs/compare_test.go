//go:build acceptance && linux

package programs

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

const (
	stallLength = time.Second

	// aftermath is how long the record continues after a fault, so that it shows what the repair costs.
	aftermath = 2 * time.Second

	// These bound a wait through the gateway while a follower is faulty, with room for a busy machine. Watches and
	// calls for one key fail over in about 0.3 s. Reading a range takes about 0.6 s, and a reload adds its own time.
	fastFailover = time.Second
	slowFailover = 2 * time.Second

	// reloadInterval is the pause between the changes for a program that reloads its configuration after each.
	reloadInterval = 200 * time.Millisecond

	// electionTime is what a change of leader can add: etcd's longest election timeout, and its retry of pending reads.
	electionTime = 3 * time.Second

	// lostWriteWait is how long a write at a lost leader takes to fail: up to an election timeout for its check, and then
	// etcd's request timeout, see docs/guarantees.md.
	lostWriteWait = time.Second + 7*time.Second

	// maxAttempts is how often a fault is played while only the timing is wrong. A loss or a failure counts at once.
	maxAttempts = 3

	// waitTolerance is how much longer than the direct run the gateway may wait, as in the seeded search.
	waitTolerance = time.Second
)

// program says how to run one of the page's programs.
type program struct {
	// start returns when the instance does its work.
	start func(*instance)

	// cluster says whether etcd has TLS and passwords.
	cluster cluster.Config

	// gateways configures and returns those that the program uses. Without it, that is the first gateway as it is.
	gateways func(*stage) []*gateway

	// stream is the method of the stream that the program keeps open. Without one, any member can be the target,
	// because reads of a range go to all members in turn.
	stream string

	// cutLength is long enough for the program's own timeouts to fire.
	cutLength time.Duration

	// failoverLimit is fastFailover or slowFailover.
	failoverLimit time.Duration

	// short names the faults that also run with -short.
	short []string

	// extra are faults for this program alone.
	extra []disruption

	// loginErrors are parts of the messages that the program logs when it has to log in again. Each excuses one
	// failure in a disruption that drops the tokens.
	loginErrors []string
}

// disruption is done to the target, which is the member that both instances use.
type disruption struct {
	name   string
	inject func(*pair)

	hitsLeader  bool // The target leads. Otherwise it is a follower.
	cuts        bool // The target stays without a quorum for so long that the direct instance must notice.
	elects      bool // The cluster changes its leader, which delays any client and can fail a write in flight.
	dropsTokens bool // Every member forgets its simple tokens, so any client has to log in again.
}

var disruptions = []disruption{
	{name: "stall", inject: func(p *pair) { p.stall(p.target) }},
	{name: "follower-cut", inject: (*pair).cut, cuts: true},
	{name: "leader-cut", inject: (*pair).cut, hitsLeader: true, cuts: true, elects: true},
	{name: "rolling-restart", inject: (*pair).restartAll, elects: true, dropsTokens: true},
}

// pair is a program that runs through the gateway and direct, with both streams at one member.
type pair struct {
	*stage
	program        program
	target         *cluster.Member
	behind, direct *instance
	elections      uint64 // So many terms have begun during the cut.
}

// compare runs a program through each fault, on a new cluster each.
func compare(t *testing.T, prog program) {
	t.Parallel()
	for _, f := range slices.Concat(disruptions, prog.extra) {
		if testing.Short() && !slices.Contains(prog.short, f.name) {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			repeatInDoubt(t, func(t *testing.T) error {
				p := startPair(t, prog)
				p.aim(f.hitsLeader)
				direct, behind := p.play(f.inject)
				return p.judge(f, direct, behind)
			})
		})
	}
}

// repeatInDoubt runs a test up to maxAttempts times, while it returns an error that chance or a busy machine can explain.
func repeatInDoubt(t *testing.T, test func(*testing.T) (doubt error)) {
	for attempt, again := 1, true; again; attempt++ {
		again = false
		t.Run(strconv.Itoa(attempt), func(t *testing.T) {
			if doubt := test(t); doubt != nil {
				t.Log(doubt)
				again = !t.Failed() && attempt < maxAttempts
				if !again {
					t.Fail()
				}
			}
		})
	}
}

// startPair lets the gateway choose the target, and then steers the direct instance to it.
func startPair(t *testing.T, prog program) *pair {
	p := &pair{stage: newStage(t, prog.cluster), program: prog}
	gateways := []*gateway{p.gateway}
	if prog.gateways != nil {
		gateways = prog.gateways(p.stage)
	}
	for _, g := range gateways {
		g.start()
	}
	p.behind = p.newInstance("behind", p.gateway.address)
	prog.start(p.behind)
	p.await("a member has the stream of the gateway", func() bool {
		members := p.cluster.Members()
		i := slices.IndexFunc(members, func(m *cluster.Member) bool { return p.hasStreams(m, 1) })
		p.target = members[max(i, 0)]
		return i >= 0
	})

	// Clients in Python take the first endpoint. clientv3 takes any that it can reach.
	p.direct = p.newInstance("direct", hostPorts(append([]*cluster.Member{p.target}, p.others(p.target)...))...)
	p.setFaultAtOthers(cluster.ClientHost, cluster.Fault{Drop: true})
	prog.start(p.direct)
	holdsWithin(t.Context(), patience, func() bool { return p.hasStreams(p.target, 2) }) // Otherwise aim mends it.
	p.setFaultAtOthers(cluster.ClientHost, cluster.Fault{})
	return p
}

// awaitHealthyGateways waits for each gateway that the program may be using.
func (s *stage) awaitHealthyGateways() {
	s.gateway.awaitHealthy()
	if s.secondGateway.process != nil {
		s.secondGateway.awaitHealthy()
	}
}

func hostPorts(members []*cluster.Member) (addresses []string) {
	for _, m := range members {
		_, address, _ := strings.Cut(m.Endpoint(), "://")
		addresses = append(addresses, address)
	}
	return addresses
}

func (p *pair) hasStreams(m *cluster.Member, n int) bool {
	return p.program.stream == "" || p.streams(m, p.program.stream) == n
}

// setFaultAtOthers applies a fault to what a host sends to the members that are not the target.
func (p *pair) setFaultAtOthers(host string, f cluster.Fault) {
	for _, m := range p.others(p.target) {
		must(p, p.cluster.Network().Set(host, m.Name, f))
	}
}

// aim returns when the target has its role and both streams, and both instances work.
func (p *pair) aim(leads bool) {
	defer p.logStreamsIfFailed()
	p.await("one member has both streams and its role", func() bool {
		if !p.hasStreams(p.target, 2) && !p.reunite() {
			return false
		}
		p.setRole(leads)
		// A write that the change of roles has dropped takes up to 7 s to fail, which must not count against the fault.
		settled := time.Now()
		p.await("both instances work", func() bool { return p.direct.worksSince(settled) && p.behind.worksSince(settled) })
		p.awaitHealthyGateways()
		return (p.leader() == p.target) == leads && p.hasStreams(p.target, 2)
	})
}

// logStreamsIfFailed shows where the streams are, and whether an instance has lost its own.
func (p *pair) logStreamsIfFailed() {
	if !p.Failed() || p.program.stream == "" {
		return
	}
	for _, m := range p.cluster.Members() {
		p.Logf("%s has %d streams of %s", m.Name, p.streams(m, p.program.stream), p.program.stream)
	}
	for _, in := range []*instance{p.direct, p.behind} {
		in.mu.Lock()
		p.Logf("the failures of %s: %v", in.name, in.failures)
		in.mu.Unlock()
	}
}

// reunite finds a new target after a stream has moved, which a busy machine can cause. It lets the gateway reach
// one member at a time, until that member has both streams.
func (p *pair) reunite() bool {
	for _, m := range p.cluster.Members() {
		if p.hasStreams(m, 0) {
			continue
		}
		p.target = m
		p.setFaultAtOthers(gatewayHost, cluster.Fault{Drop: true})
		united := holdsWithin(p.Context(), slowFailover, func() bool { return p.hasStreams(m, 2) })
		p.setFaultAtOthers(gatewayHost, cluster.Fault{})
		p.awaitHealthyGateways()
		if united {
			return true
		}
	}
	return false
}

// setRole makes the target the leader or a follower.
func (p *pair) setRole(leads bool) {
	switch {
	case leads:
		must(p, p.cluster.Transfer(p.setupContext(), p.target))
	case p.leader() == p.target:
		must(p, p.cluster.Transfer(p.setupContext(), p.others(p.target)[0]))
	}
	time.Sleep(time.Second) // No member is ejected just after an election.
}

// play injects a fault, and returns and prints what it has cost both instances.
func (p *pair) play(inject func(*pair)) (direct, behind figures) {
	began := time.Now()
	inject(p)
	time.Sleep(aftermath)
	ended := time.Now()
	p.behind.stopFeed()
	p.direct.stopFeed()
	behind, direct = p.behind.measure(began, ended), p.direct.measure(began, ended)
	p.Logf("direct:  %v", direct)
	p.Logf("gateway: %v", behind)
	return direct, behind
}

func (s *stage) inject(kind fault.Kind, m *cluster.Member) (heal func() error) {
	heal, err := kind.Inject(s.cluster, m)
	must(s, err)
	return heal
}

func (s *stage) stall(m *cluster.Member) {
	must(s, fault.Frozen.InjectFor(s.Context(), s.cluster, m, stallLength))
}

func (p *pair) cut() {
	term := p.majorityTerm()
	heal := p.inject(fault.Cut, p.target)
	time.Sleep(p.program.cutLength)
	p.elections = p.majorityTerm() - term
	if healthy := strings.Count(p.gateway.page("/health"), " healthy"); healthy > 2 {
		p.Errorf("the gateway finds %d members healthy while %s is cut off", healthy, p.target.Name)
	}
	must(p, heal())
}

// majorityTerm returns the raft term of the members that a cut leaves together.
func (p *pair) majorityTerm() uint64 {
	resp, err := p.others(p.target)[0].Client().Get(p.setupContext(), "term")
	must(p, err)
	return resp.Header.RaftTerm
}

// restartAll stops and starts each member, without a drain. The target is first, and the leader last.
func (p *pair) restartAll() {
	leader := p.leader()
	follower := slices.DeleteFunc(p.others(leader), func(m *cluster.Member) bool { return m == p.target })[0]
	for _, m := range []*cluster.Member{p.target, follower, leader} {
		p.restart(m)
	}
}

func (s *stage) restart(m *cluster.Member) {
	m.Etcd().Stop(setupTimeout)
	s.startAgain(m)
}

func (s *stage) startAgain(m *cluster.Member) {
	must(s, m.Start())
	must(s, m.Ready(s.setupContext()))
	s.awaitHealthyGateways()
	time.Sleep(aftermath) // Direct clients reconnect with a backoff.
}

// lostOneWrite reports whether a write is all that has failed. A program has one in flight, and chance
// decides whose a change of leader drops.
func (f figures) lostOneWrite() bool { return len(f.failures) == 1 && f.failures[0].activity == writes }

// without removes, for each text, the first failure whose message contains it.
func (f figures) without(texts []string) figures {
	for _, text := range texts {
		if i := slices.IndexFunc(f.failures, func(f failure) bool { return strings.Contains(f.message, text) }); i >= 0 {
			f.failures = slices.Concat(f.failures[:i], f.failures[i+1:])
		}
	}
	return f
}

// judge fails the test if the program has done worse through the gateway. A direct instance can do very badly,
// so the gateway must also keep within fixed limits. It returns what chance or a busy machine can explain.
func (p *pair) judge(f disruption, direct, behind figures) error {
	for _, loss := range behind.losses {
		p.Errorf("through the gateway, %s", loss)
	}
	if p.elections > 1 {
		return errors.New("a split vote has prolonged the election, so timeouts and waits say nothing about the gateway")
	}

	if f.dropsTokens {
		direct, behind = direct.without(p.program.loginErrors), behind.without(p.program.loginErrors)
	}
	maxFailures, maxWait := 0, p.program.failoverLimit
	if f.elects {
		maxFailures, maxWait = min(len(direct.failures), 1), maxWait+electionTime
	}
	if f.elects && maxFailures == 0 && behind.lostOneWrite() {
		p.Log("the handover has dropped a write through the gateway, which is an exception in docs/calls.md")
		maxFailures = 1
		delete(behind.waits, writes)
	}
	if len(behind.failures) > maxFailures {
		p.Errorf("%d failures through the gateway, want at most %d", len(behind.failures), maxFailures)
	}
	if f.hitsLeader && f.cuts && behind.lostOneWrite() {
		if limit := min(lostWriteWait, direct.longestWait()) + waitTolerance; behind.waits[writes] >= limit {
			return fmt.Errorf("a write at the lost leader has waited %v, want under %v", behind.waits[writes], limit)
		}
		delete(behind.waits, writes)
	}
	if maxWait = min(maxWait, direct.longestWait()+waitTolerance); behind.longestWait() >= maxWait {
		return fmt.Errorf("a wait of %v through the gateway, want under %v", behind.longestWait(), maxWait)
	}
	if f.cuts && direct.longestWait() < p.program.failoverLimit {
		return fmt.Errorf("the direct instance has waited only %v, so the cut has missed it", direct.longestWait())
	}
	return nil
}
