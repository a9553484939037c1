package route

import (
	"cmp"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

const ms = time.Millisecond

// stepTime is "now" in the tests of the pure rules.
var stepTime = time.Unix(1_000_000, 0)

func ago(d time.Duration) time.Time { return stepTime.Add(-d) }

// clusterOf reads one word per member: h(ealthy), s(uspect), u(nhealthy), e(xcluded), d(raining),
// f(allback) or n (unknown). A capital letter has a connection, and a star marks the leader.
// All of it has been so for the given time. A member's address is its index.
func clusterOf(members string, age time.Duration) (*prober.Snapshot, []candidate) {
	states := map[string]prober.State{
		"h": prober.Healthy, "s": prober.Suspect, "u": prober.Unhealthy, "e": prober.Excluded,
		"d": prober.Excluded, "f": StateFallback, "n": prober.Unknown,
	}
	s := &prober.Snapshot{}
	var all []candidate
	for i, word := range strings.Fields(members) {
		letter, leads := strings.CutPrefix(word, "*")
		lower := strings.ToLower(letter)
		c := candidate{
			conn:   &inflight.Conn{Address: strconv.Itoa(i)},
			health: prober.Member{State: states[lower], Since: ago(age), Leads: leads, Draining: lower == "d"},
			link:   link{picker: &connected{}, attempted: true},
		}
		if letter == lower {
			c.picker, c.downSince = nil, ago(age)
		}
		if leads {
			s.Leader.ID = 1
		}
		all = append(all, c)
	}
	return s, all
}

func indexes(some []candidate) (s string) {
	for _, c := range some {
		s += c.conn.Address
	}
	return s
}

// describe says which members a gate gives the writes to.
func describe(g gate) string {
	switch members := indexes(g.members); {
	case members == "":
		return "wait"
	case g.racing:
		return "the first of " + members + " to pass a check"
	case !g.doubted.IsZero():
		return members + " after a check"
	default:
		return members
	}
}

func TestRoutes(t *testing.T) {
	for _, tt := range []struct {
		name, members string
		age, lost     time.Duration // lost is for how long no member has passed a check
		calls, writes string
		expires       time.Duration
	}{
		{"no known leader", "H H N", 0, 0, "012", "012", 0},
		{"all healthy", "*H H H", 0, 0, "012", "0", 0},
		{"suspect follower", "*H S H", 0, 0, "02", "0", 0},
		{"unhealthy leader", "*U H H", 0, 0, "12", "12", 0},
		{"unhealthy leader, just disconnected", "*u H H", 0, 0, "12", "12", 0},
		{"disconnected follower", "*H H u", 0, 0, "01", "0", 0},
		{"excluded follower", "*H H E", 0, 0, "01", "0", 0},
		{"excluded leader", "*E H H", 0, 0, "12", "12", 0},
		{"only an excluded member is connected", "*h h E", 0, 0, "2", "wait", time.Second},
		{"excluded, as for corruption, ranks last", "*h U E", 0, 0, "1", "wait", time.Second},
		{"draining leader, just disconnected", "*d H D", 0, 0, "1", "1", 0},
		{"all drain", "D *D D", 0, 0, "012", "1", 0},
		{"draining ranks above unhealthy", "U *D S F E", 0, 0, "1", "1", 0},
		{"a shared endpoint ranks above unhealthy", "U F", 0, 0, "1", "1", 0},
		{"the leader's connection has just broken", "*h H H", 100 * ms, 0, "12", "wait", 900 * ms},
		{"only we cannot reach the leader", "*h H H", time.Second, 0, "12", "12", 0},
		{"the leader has just missed a check", "*S H H", 100 * ms, 0, "12", "0 after a check", 900 * ms},
		{"the leader stays suspect", "*S H H", time.Second, 0, "12", "12", 0},
		{"the leader has two endpoints", "*s *H H", 0, 0, "12", "1", 0},
		{"before the first round", "N N N", 0, 50 * ms, "012", "wait", 150 * ms},
		{"a leader is named before the first round has ended", "*N N N", 0, 50 * ms, "012", "wait", 950 * ms},
		{"a majority has agreed on it", "*H H N", 0, 50 * ms, "012", "0 after a check", 950 * ms},
		{"checks have never worked", "N N N", 0, startupWait, "012", "012", 0},
		{"election", "*H H H", 0, 300 * ms, "012", "0 after a check", 700 * ms},
		{"long election or overload", "H *H H", 0, time.Minute, "012", "the first of 102 to pass a check", 0},
		{"overload that hit the leader first", "H *S U", time.Minute, time.Minute, "0", "the first of 10 to pass a check", 0},
		{"long election after a crash", "*h H H", time.Minute, time.Minute, "12", "the first of 12 to pass a check", 0},
		{"long election after an exclusion", "*E H H", time.Minute, time.Minute, "12", "the first of 12 to pass a check", 0},
		{"no connection", "*n n n", time.Minute, time.Minute, "", "wait", 0},
	} {
		s, all := clusterOf(tt.members, tt.age)
		if tt.lost > 0 {
			s.Lost = ago(tt.lost)
		}
		r, next := planRoutes(stepTime, s, all, false)
		expiry := &schedule.Schedule{Now: stepTime, Next: next}
		calls, writes, expires := indexes(r.calls), describe(planGate(&r, expiry)), expiry.Next.Sub(stepTime)
		if calls != tt.calls || writes != tt.writes || expires != cmp.Or(tt.expires, schedule.IdleRefresh) {
			t.Errorf("%s: calls go to %q and writes to %q for %v, want %q and %q for %v", tt.name, calls, writes, expires, tt.calls, tt.writes, tt.expires)
		}
	}
}

// Followers forward writes to a lost leader until they notice the loss.
func TestElectionWhereTheLeaderIsNoEndpoint(t *testing.T) {
	s, all := clusterOf("H H", 0)
	s.Leader.ID, s.Lost = 9, ago(500*ms)
	if g := pickerFor(s, all).gate; len(g.members) > 0 {
		t.Errorf("writes go to %q in an election, want them to wait", indexes(g.members))
	}
}

func TestNearest(t *testing.T) {
	s, all := clusterOf("*H H H U", 0)
	for i, distance := range []time.Duration{80 * ms, 24 * ms, 20 * ms, ms} {
		all[i].distance = distance
	}
	for nearestOnly, want := range map[bool]string{true: "12", false: "012"} {
		if r, _ := planRoutes(stepTime, s, all, nearestOnly); indexes(r.local) != want {
			t.Errorf("nearest %v: watches go to %q, want %q", nearestOnly, indexes(r.local), want)
		}
	}
}

func TestStreamsWaitForTheFirstConnections(t *testing.T) {
	s, all := clusterOf("H n", 0)
	all[1].attempted = false
	r, expiry := planRoutes(stepTime, s, all, false)
	if !r.starting || expiry.Sub(stepTime) != startupWait {
		t.Errorf("waiting is %v for %v, want true for %v", r.starting, expiry.Sub(stepTime), startupWait)
	}
	if r, _ := planRoutes(expiry, s, all, false); r.starting {
		t.Errorf("streams still wait after %v", startupWait)
	}
}

func TestWritesWaitOnlyBrieflyForTheFirstConnectionToTheLeader(t *testing.T) {
	s, all := clusterOf("*h F", startupWait)
	all[0].attempted = false
	if g := pickerFor(s, all).gate; indexes(g.members) != "1" {
		t.Errorf("writes go to %q, want the shared endpoint", indexes(g.members))
	}
}

func TestStreamsAreStrandedOnlyAfterAnAttemptToConnectHasFailed(t *testing.T) {
	for _, tt := range []struct {
		name, members string
		down          time.Duration
		state         connectivity.State // of the first member
		stranded      bool
	}{
		{"the only member refuses connections", "n", connectWait, connectivity.TransientFailure, true},
		{"it may just be restarting", "n", connectWait - ms, connectivity.TransientFailure, false},
		{"we have reset its connection in an outage", "n", time.Minute, connectivity.Connecting, false},
		{"another member is connected", "n N", time.Minute, connectivity.TransientFailure, false},
	} {
		s, all := clusterOf(tt.members, tt.down)
		record := connRecord{link: all[0].link}
		record.update(stepTime, balancer.State{ConnectivityState: tt.state}, nil)
		all[0].link = record.link
		if r, _ := planRoutes(stepTime, s, all, false); r.stranded != tt.stranded {
			t.Errorf("%s: stranded is %t, want %t", tt.name, r.stranded, tt.stranded)
		}
	}
}
