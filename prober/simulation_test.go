package prober

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/evidence"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// trait is something that a script can turn on for a member, or off with "not".
type trait string

const (
	cut         trait = "cut"          // Checks hang, and its shim reports no quorum.
	frozen      trait = "frozen"       // Every call hangs.
	down        trait = "down"         // Connections are refused.
	resetting   trait = "resetting"    // Connections are reset.
	slowStatus  trait = "slow-status"  // Status hangs.
	learner     trait = "learner"      // It refuses checks.
	corrupt     trait = "corrupt"      // A CORRUPT alarm names it.
	removed     trait = "removed"      // The member list lacks it.
	foreign     trait = "foreign"      // It leads another cluster.
	stale       trait = "stale"        // It reports that it leads term 1.
	oldTerm     trait = "old-term"     // It has caught up by snapshot, and names the right leader in term 1.
	forced      trait = "forced"       // It leads term 3 of a cluster of its own, with the same ID.
	balancing   trait = "balancing"    // Each call reaches the next member.
	proxied     trait = "proxied"      // MemberList returns the list of a grpc-proxy.
	denied      trait = "denied"       // Checks pass without a header.
	refusing    trait = "refusing"     // Status is refused.
	loggingIn   trait = "logging-in"   // The first login is in flight.
	unknownUser trait = "unknown-user" // Our certificate names no user.
	lagging     trait = "lagging"      // A check returns the revision at which it was sent, which is the least that etcd allows.
	hasShim     trait = "shim"         // Turning it off closes the stream.
	shimSilent  trait = "shim-silent"
	shimWrong   trait = "shim-wrong"     // It reports no quorum.
	shimNoLogin trait = "shim-anonymous" // It knows no ID, leader or alarm.
	draining    trait = "draining"
)

var traits = []trait{
	cut, frozen, down, resetting, slowStatus, learner, corrupt, removed, foreign, stale, proxied, denied, refusing, loggingIn, unknownUser,
	hasShim, shimSilent, shimWrong, shimNoLogin, draining, forced, balancing, oldTerm, lagging,
}

// forcedAtRevision is where the history of a forced member ends.
const forcedAtRevision = 10

type simMember struct {
	id       membership.ID // Printed as the member's name.
	is       map[trait]bool
	rtt      time.Duration
	interval time.Duration // Of its shim's heartbeats.
	lead     int64         // By how much its revision is above the cluster's.
	shimOf   string        // Whose shim answers for it.
}

// simulation is a cluster and the I/O loop of a machine, in steps of one millisecond.
type simulation struct {
	t         *testing.T
	now       time.Time
	members   map[string]*simMember
	cluster   membership.ID
	leader    membership.ID
	term      uint64
	revision  int64 // Of all members, or zero while a script leaves it unknown.
	writes    int64 // By how much the revision grows in each millisecond.
	machine   *machine
	names     map[serial]string // Of all endpoints that there have been.
	inFlight  []request
	wakeAt    time.Time
	lag       time.Duration // By which the loop is late for each wake-up time.
	snapshot  *Snapshot
	tolerance time.Duration
	hasReader bool // The output shows which members are outdated.
}

func newSimulation(t *testing.T, tolerance time.Duration) *simulation {
	s := &simulation{
		t: t, now: time.Unix(1000, 0), cluster: 7, leader: 0xa, term: 2,
		members: make(map[string]*simMember), names: make(map[serial]string),
	}
	for id := membership.ID(0xa); id <= 0xe; id++ {
		s.members[id.String()] = &simMember{
			id: id, is: map[trait]bool{removed: id > 0xc}, rtt: 2 * time.Millisecond, interval: 100 * time.Millisecond, shimOf: id.String(),
		}
	}
	s.start(Config{StallTolerance: tolerance})
	return s
}

func (s *simulation) setIntervals(wanted intervals) {
	var counts reportCounts
	counts.add(report{intervals: wanted}, 1)
	s.machine.setIntervals(s.now, true, counts.shortest)
	s.wakeAt = s.now
}

func (s *simulation) start(c Config) {
	s.tolerance = c.StallTolerance
	s.machine, s.snapshot = newMachine(s.now, c), &Snapshot{Lost: s.now.Add(-time.Nanosecond)}
	s.change([]string{"endpoints", "a", "b", "c"})
}

// change applies one line of a script.
func (s *simulation) change(words []string) {
	switch words[0] {
	case "endpoints": // A plus sign marks one that discovery has added, as in: endpoints a +b
		var endpoints []Endpoint
		for _, word := range words[1:] {
			name, isDiscovered := strings.CutPrefix(word, "+")
			endpoint := Endpoint{Address: name}
			if isDiscovered {
				endpoint.Cluster = s.cluster
			}
			endpoints = append(endpoints, endpoint)
		}
		s.machine.setEndpoints(endpoints)
		s.wakeAt = s.now
	case "use": // For example: use a=busy b=quiet
		s.setIntervals(s.intervalsOfUses(words[1:]))
	case "every": // For example: every 5s b=333ms
		members := make(map[Endpoint]time.Duration)
		for _, word := range words[2:] {
			name, interval, _ := strings.Cut(word, "=")
			members[Endpoint{Address: name}] = parseDuration(s.t, interval)
		}
		s.setIntervals(newIntervals(parseDuration(s.t, words[1]), members))
	case "read":
		s.setIntervals(intervals{all: 500 * time.Millisecond})
		s.hasReader = true
	case "check-now":
		s.machine.checkAll()
		s.wakeAt = s.now
	case "lag":
		s.lag = parseDuration(s.t, words[1])
	case "slow-checks": // This replaces the machine, so it has to come first.
		s.start(Config{StallTolerance: DefaultStallTolerance, SlowChecks: true})
	case "fork":
		s.machine, s.inFlight = s.machine.fork(), nil
	case "elect":
		s.leader, s.term = s.members[words[1]].id, s.term+1
	case "revision":
		s.revision, _ = strconv.ParseInt(words[1], 10, 64)
	case "writes":
		s.writes, _ = strconv.ParseInt(words[1], 10, 64)
	case "twin":
		s.leader = s.members[words[1]].id
	case "restore":
		s.leader, s.term = s.members[words[1]].id, 1
	case "rebuild":
		s.leader, s.cluster = s.members[words[1]].id, s.cluster+1
	default:
		for name := range strings.SplitSeq(strings.Replace(words[0], "all", "a,b,c", 1), ",") {
			s.changeMember(name, words[1], words[len(words)-1])
		}
	}
}

func (s *simulation) changeMember(name, what, value string) {
	member := s.members[name]
	switch what {
	case "rtt":
		member.rtt = parseDuration(s.t, value)
	case "interval":
		member.interval = parseDuration(s.t, value)
	case "lead":
		member.lead, _ = strconv.ParseInt(value, 10, 64)
	case "shim-of":
		member.shimOf = value
	case "id":
		id, _ := strconv.ParseUint(value, 16, 64)
		member.id = membership.ID(id)
	default:
		if !slices.Contains(traits, trait(value)) {
			s.t.Fatalf("unknown trait %q: want one of %v", value, traits)
		}
		member.is[trait(value)] = what != "not"
		for id := range s.names {
			if s.names[id] == name && what == "not" && trait(value) == hasShim {
				s.machine.handle(s.now, id, shimClosed{})
			}
		}
	}
}

func (s *simulation) run(d time.Duration, record *transcript) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(time.Millisecond) {
		s.revision += s.writes
		s.answerRequests()
		s.sendHeartbeats()
		for range 2 { // A round can be due as soon as the previous one has ended.
			if !s.now.Before(s.wakeAt) {
				s.advance(record)
			}
		}
		if !s.wakeAt.After(s.now) {
			s.t.Fatalf("the machine wants to run again at once, %v into the step", s.now.Sub(record.start))
		}
	}
}

func (s *simulation) deliver(to serial, e event) {
	s.machine.handle(s.now, to, e)
	s.wakeAt = s.now
}

func (s *simulation) advance(record *transcript) {
	out := s.machine.advance(s.now)
	for id, e := range out.endpoints {
		s.names[id] = e.Address
	}
	if out.snapshot != nil {
		record.addChanges(s.now, s.snapshot, out)
		if outdated := outdatedMembers(out.snapshot); s.hasReader && outdated != outdatedMembers(s.snapshot) {
			record.add(s.now, "outdated: "+outdated)
		}
		s.snapshot = out.snapshot
	}
	var calls []string
	for _, req := range out.requests {
		call := string(req.rpc) + " " + s.names[req.member]
		if req.cause != evidence.NoCheck && req.cause != evidence.Routine {
			call += " (" + string(req.cause) + ")"
		}
		calls = append(calls, call)
	}
	record.addCalls(s.now, calls)
	s.inFlight, s.wakeAt = append(s.inFlight, out.requests...), out.wakeAt.Add(s.lag)
}

func outdatedMembers(s *Snapshot) string {
	var names []string
	for _, m := range s.Members {
		if m.Outdated {
			names = append(names, m.Endpoint)
		}
	}
	return fmt.Sprint(names)
}

func (s *simulation) answerRequests() {
	s.inFlight = slices.DeleteFunc(s.inFlight, func(req request) bool {
		member, age := s.members[s.names[req.member]], s.now.Sub(req.sent)
		var err error
		switch {
		case age >= req.timeout:
			err = context.DeadlineExceeded
		case member.is[down]:
			err = errors.New("connection refused")
		case member.is[resetting]:
			err = errors.New("connection reset by peer")
		case age < member.rtt || member.hangs(req.rpc):
			return false
		}
		s.deliver(req.member, s.answer(member, req, err))
		return true
	})
}

func (m *simMember) hangs(kind rpc) bool {
	return m.is[frozen] || map[rpc]bool{rpcCheck: m.is[cut], rpcSlowCheck: m.is[cut], rpcStatus: m.is[slowStatus]}[kind]
}

func (s *simulation) answer(member *simMember, req request, err error) event {
	if member.is[balancing] {
		member.id = 0xa + (member.id-0xa+1)%3
	}
	full := s.report(member)
	header := membership.Report{Cluster: full.Cluster, Member: full.Member, Term: full.Term, Revision: full.Revision}
	switch req.rpc {
	case rpcRedial:
		return redialResult{}
	case rpcPing:
		return pingResult{answered: err == nil}
	case rpcContact:
		return contactResult{answered: err == nil}
	case rpcSlowCheck:
		return slowCheckResult{passed: err == nil}
	case rpcIdentify:
		if err != nil {
			return identityResult{}
		}
		return identityResult{report: header}
	case rpcList:
		if err != nil {
			return listResult{}
		}
		return listResult{roster: s.roster(member)}
	case rpcStatus:
		switch {
		case err != nil:
			return statusResult{Err: err}
		case member.is[refusing]:
			return statusResult{Report: header, Err: rpctypes.ErrGRPCUserEmpty, LoginPending: member.is[loggingIn]}
		}
		return statusResult{Report: full, UnknownUser: member.is[unknownUser]}
	}
	switch {
	case err == nil && member.is[learner]:
		return checkResult{sent: req.sent, report: membership.Report{Learner: true}, err: rpctypes.ErrGRPCNotSupportedForLearner}
	case err != nil || member.is[denied]:
		return checkResult{sent: req.sent, err: err}
	}
	if member.is[lagging] {
		header.Revision -= s.writes * s.now.Sub(req.sent).Milliseconds()
	}
	return checkResult{sent: req.sent, report: header}
}

func (s *simulation) roster(asked *simMember) membership.Roster {
	if asked.is[proxied] {
		return membership.Roster{Members: []membership.Member{{Name: "proxy"}}}
	}
	list := membership.Roster{Cluster: s.cluster}
	for _, name := range slices.Sorted(maps.Keys(s.members)) {
		if member := s.members[name]; !member.is[removed] {
			list.Members = append(list.Members, membership.Member{ID: member.id, Learner: member.is[learner], ClientURLs: []string{"http://" + name}})
		}
	}
	return list
}

func (s *simulation) report(member *simMember) membership.Report {
	r := membership.Report{
		Cluster: s.cluster, Member: member.id, Leader: s.leader, Term: s.term, Revision: s.revision + member.lead, Learner: member.is[learner], Corrupt: member.is[corrupt],
	}
	if member.is[foreign] {
		r.Cluster, r.Leader, r.Term = 99, member.id, 100
	}
	if member.is[forced] {
		r.Leader, r.Term, r.Revision = member.id, 3, min(s.revision, forcedAtRevision)
	}
	if member.is[oldTerm] {
		r.Term = 1
	}
	if member.is[stale] {
		r.Leader, r.Term = member.id, 1
	}
	for _, other := range s.members {
		if other.is[corrupt] {
			r.Alarms = []string{"CORRUPT"}
		}
	}
	return r
}

// sendHeartbeats sends them 10 ms after each multiple of the interval, so that they do not coincide with rounds.
func (s *simulation) sendHeartbeats() {
	for _, mem := range s.machine.members {
		owner := s.members[mem.endpoint.Address].shimOf
		member := s.members[owner]
		if !member.is[hasShim] || member.is[shimSilent] {
			continue
		}
		r := s.report(member)
		if member.is[shimNoLogin] {
			r = membership.Report{}
		}
		r.Quorum = !slices.ContainsFunc([]trait{cut, frozen, down, learner, shimWrong}, func(t trait) bool { return member.is[t] })
		r.Revision = 0
		r.Draining, r.Reason = member.is[draining], "timeout"
		if s.isDue(member.interval) {
			s.deliver(mem.serial, heartbeat{Shim: owner, Report: r, Interval: member.interval})
		}
	}
}

func (s *simulation) isDue(interval time.Duration) bool {
	return s.now.UnixMilli()%interval.Milliseconds() == 10
}

// intervalsOfUses is a shorthand for typical intervals. A busy member has all checked in each round, and a quiet one is
// checked twice a second, or less often with a longer stall tolerance.
func (s *simulation) intervalsOfUses(words []string) intervals {
	all, members := timing.Idle, make(map[Endpoint]time.Duration)
	for _, word := range words {
		switch name, use, _ := strings.Cut(word, "="); use {
		case "busy":
			all = timing.Round
		case "quiet":
			members[Endpoint{Address: name}] = time.Duration(float64(timing.Current) * max(1, float64(s.tolerance)/float64(DefaultStallTolerance)))
		}
	}
	return newIntervals(all, members)
}
