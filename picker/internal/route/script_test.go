package route

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// TestRules runs the loop and its pickers against simulated members, as the scripts in testdata say. The
// members are a, b and c, and a leads. A script is a series of steps:
//
//	run 2s
//	start w1 write
//	start r1 read at b
//	b unhealthy
//	----
//	the expected output
//
// A step makes its changes, which simulation.change lists, and lets the time pass. Its output is every
// change of the routes and everything that happens to a call or socket, with the seconds since the start
// of the step. The command "new" is like "run" with a new client that has settled. After a change, run
//
//	go test ./picker/internal/route -run TestRules -rewrite
//
// and review the diff.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			var sim *simulation
			datadriven.RunTest(t, path, func(t *testing.T, step *datadriven.TestData) string {
				if step.Cmd == "new" {
					sim = newSimulation(t)
				}
				sim.began, sim.output = time.Now(), nil
				for line := range strings.Lines(step.Input) {
					sim.change(strings.Fields(line))
				}
				sim.run(sim.duration(step.CmdArgs[0].Key))
				return strings.Join(sim.output, "\n")
			})
		})
	})
}

func TestEveryRuleIsDocumented(t *testing.T) {
	rules, err := os.ReadFile("../../../docs/dev/rules.md")
	scripts, _ := filepath.Glob("testdata/*")
	for _, script := range scripts {
		if !strings.Contains(string(rules), "route/"+script) {
			t.Errorf("docs/dev/rules.md does not link to %s (%v)", script, err)
		}
	}
}

var scriptRequests = map[string]rpc.Request{
	"read": {Kind: rpc.Read, Serializable: true}, "list": {Kind: rpc.Read, Ranged: true}, "write": {Kind: rpc.Write}, "login": {Kind: rpc.Login},
	"timed-write": {Kind: rpc.Write, Timeout: time.Minute}, "hurried-write": {Kind: rpc.Write, Timeout: time.Second},
	"strict-write": {Kind: rpc.Write, Timeout: time.Minute}, "tight-write": {Kind: rpc.Write, Timeout: 100 * ms},
	"grant": rpc.Classify(pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{}),
	"ttl":   rpc.OfMethod(pb.Lease_LeaseTimeToLive_FullMethodName),
	"get":   rpc.Classify(pb.KV_Range_FullMethodName, &pb.RangeRequest{}), "members": rpc.OfMethod(pb.Cluster_MemberList_FullMethodName),
	"prefix": {Kind: rpc.Read, OfKeys: true, Ranged: true}, "hurried-get": {Kind: rpc.Read, OfKeys: true, Timeout: 600 * ms},
	"serializable-get": rpc.Classify(pb.KV_Range_FullMethodName, &pb.RangeRequest{Serializable: true}),
	"compaction":       {Kind: rpc.Blocking},
	"defragment":       {Kind: rpc.Job}, "watch": {Kind: rpc.Watch}, "raw-watch": {Kind: rpc.Watch}, "keepalive": {Kind: rpc.Keepalive}, "observe": {Kind: rpc.Other},
}

// withDeadline has a deadline that does not end it. A script does that with "expire".
type withDeadline struct {
	context.Context
	deadline time.Time
}

func (c withDeadline) Deadline() (time.Time, bool) { return c.deadline, true }

type scriptCall struct {
	*inflight.Call
	sim    *simulation
	name   string
	done   func(balancer.DoneInfo) // Nil while it waits for a connection.
	advice inflight.Advice
}

func (c *scriptCall) Advise(advice inflight.Advice) {
	if advice != c.advice {
		c.advice = advice
		c.sim.print("%s should %s", c.name, [...]string{"stay", "spread", "hedge", "leave", "leave a failed member"}[advice])
	}
}

// scriptSocket is a connection that the kernel does not show us.
type scriptSocket struct {
	net.Conn
	sim  *simulation
	name string
}

func (scriptSocket) Read([]byte) (int, error) { return 1, nil }
func (scriptSocket) Close() error             { return nil }

func (s scriptSocket) SetDeadline(time.Time) error {
	s.sim.print("the connection to %s is reset", s.name)
	return nil
}

type simulation struct {
	t        *testing.T
	loop     *Loop
	topology Topology
	sockets  map[string]net.Conn
	quorums  map[string]*scriptQuorum
	picker   *picker
	routes   string
	calls    []*scriptCall
	next     time.Time
	began    time.Time
	output   []string
}

func newSimulation(t *testing.T) *simulation {
	s := &simulation{t: t, quorums: map[string]*scriptQuorum{}, sockets: map[string]net.Conn{}, topology: Topology{Snapshot: &prober.Snapshot{}}}
	s.loop = NewLoop(func(state balancer.State) { s.picker = state.Picker.(*picker) }, answerCheck)
	t.Cleanup(s.loop.checker.close)
	s.loop.pool.first().spreading.jitter = 0
	turns := &s.loop.common.turns
	for _, turn := range []*atomic.Uint32{&turns.writes, &turns.pointReads, &turns.ranged, &turns.rest} {
		turn.Store(0)
	}
	for i, name := range []string{"a", "b", "c"} {
		s.quorums[name] = newScriptQuorum()
		conn := &inflight.Conn{Address: name}
		s.sockets[name] = conn.Dialed(scriptSocket{sim: s, name: name})
		s.topology.Conns = append(s.topology.Conns, ConnState{Conn: conn, Health: prober.Member{Endpoint: name, ID: membership.ID(i + 1), State: prober.Healthy}})
		s.change([]string{name, "connected"})
	}
	s.change([]string{"a", "leads"})
	s.run(time.Minute)
	s.change([]string{"a", "receives"})
	return s
}

func (s *simulation) print(format string, args ...any) {
	s.output = append(s.output, fmt.Sprintf("%.3f ", time.Since(s.began).Seconds())+fmt.Sprintf(format, args...))
}

func (s *simulation) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

func (s *simulation) member(name string) *ConnState {
	return &s.topology.Conns[slices.IndexFunc(s.topology.Conns, func(c ConnState) bool { return c.Conn.Address == name })]
}

// change applies one line of a script. The loop sees it in the step's run, or before the next call starts.
func (s *simulation) change(words []string) {
	switch words[0] {
	case "start":
		s.step()
		s.start(words[1], words[2], words[3:])
	case "finish", "cancel", "expire":
		why := map[string]error{
			"finish": errors.New("finished"), "cancel": status.Error(codes.Canceled, "by its caller"), "expire": status.Error(codes.DeadlineExceeded, "too late"),
		}[words[0]]
		s.calls[slices.IndexFunc(s.calls, func(c *scriptCall) bool { return c.name == words[1] })].End(why)
	case "answer":
		s.answer(words[1])
	case "prober":
		s.topology.Snapshot.Resting = words[1] == "rests"
	case "checks-take":
		s.topology.Snapshot.CheckTime = s.duration(words[1])
	case "quorum":
		s.topology.Snapshot.Lost = map[string]time.Time{"lost": time.Now()}[words[1]]
	default:
		s.changeMember(words[0], words[1], words[len(words)-1])
	}
	s.next = time.Now()
}

func (s *simulation) changeMember(name, what, value string) {
	if what == "receives" {
		_, _ = s.sockets[name].Read(nil)
		return
	}
	m := s.member(name)
	switch what {
	case "healthy", "suspect", "unhealthy", "excluded", "unknown":
		m.Health.State, m.Health.Since, m.Health.Reason, m.Health.Draining = prober.State(what), time.Now(), "as scripted", false
	case "draining":
		m.Health.State, m.Health.Since, m.Health.Reason, m.Health.Draining = prober.Excluded, time.Now(), "drains", true
	case "replaced":
		s.step()
		m.Conn = &inflight.Conn{Address: name}
	case "leads":
		for i := range s.topology.Conns {
			s.topology.Conns[i].Health.Leads = &s.topology.Conns[i] == m
		}
		s.topology.Snapshot.Leader = prober.Leader{ID: m.Health.ID, Term: s.topology.Snapshot.Leader.Term + 1}
	case "unreachable":
		m.Health.Unreachable, m.Unresponsive = true, true
	case "unresponsive", "responsive":
		m.Unresponsive = what == "unresponsive"
	case "missed-ping":
		m.Stalled = true
	case "has-read-in":
		answerReads(m.Conn, s.duration(value))
	case "answers":
		m.Answered = time.Now()
	case "connected":
		m.State = balancer.State{ConnectivityState: connectivity.Ready, Picker: s.quorums[name]}
	case "disconnected":
		m.State = balancer.State{ConnectivityState: connectivity.TransientFailure}
	case "stalls", "leaderless", "recovers":
		s.quorums[name].set(quorumState(what))
	case "reads-take":
		s.quorums[name].latency.Store(int64(s.duration(value)))
	case "committed-in":
		m.Conn.Writes.Observe(time.Now(), s.duration(value))
	case "removed":
		s.step()
		s.topology.Conns = slices.DeleteFunc(s.topology.Conns, func(c ConnState) bool { return c.Conn.Address == name })
	default:
		s.t.Fatalf("unknown change %q", what)
	}
}

// answerReads gives a connection a history of Gets with one latency, the last of which has just been answered.
func answerReads(conn *inflight.Conn, latency time.Duration) {
	for range 100 {
		c := inflight.NewCall(context.Background(), scriptRequests["get"])
		c.Track(conn, inflight.Placement{Started: time.Now().Add(-latency)})(balancer.DoneInfo{})
		c.Succeeded()
	}
}

// answer lets a call succeed.
func (s *simulation) answer(name string) {
	s.observeCalls()
	i := slices.IndexFunc(s.calls, func(c *scriptCall) bool { return c.name == name })
	s.calls[i].done(balancer.DoneInfo{})
	s.calls[i].Succeeded()
	s.calls = slices.Delete(s.calls, i, i+1)
}

// start has the picker place a call, unless the script says "at" which member it is.
func (s *simulation) start(name, what string, at []string) {
	ctx := s.t.Context()
	if what == "strict-write" {
		ctx = rpc.RequireLeader.ApplyTo(ctx)
	}
	if what == "tight-write" {
		ctx = withDeadline{ctx, time.Now().Add(scriptRequests[what].Timeout)}
	}
	c := &scriptCall{Call: callOf(ctx, scriptRequests[what]), sim: s, name: name}
	if what == "watch" || what == "keepalive" || what == "observe" {
		c.Stream = &inflight.StreamInfo{Mover: c}
	}
	if len(at) > 0 {
		m := s.member(at[1])
		c.done = c.Call.Track(m.Conn, inflight.Placement{Started: time.Now(), Routed: s.picker.created, Choices: len(s.picker.local), AtLeader: m.Health.Leads, Policy: s.loop.pool.first().shared})
	}
	s.calls = append(s.calls, c)
	s.observeCalls()
}

func (s *simulation) run(d time.Duration) {
	for end := time.Now().Add(d); ; {
		if !time.Now().Before(s.next) {
			s.step()
		}
		if !time.Now().Before(end) {
			return
		}
		select {
		case <-time.After(time.Until(schedule.Earlier(s.next, end))):
		case <-s.loop.CallsDue():
			if time.Now().Before(end) {
				s.observeCalls()
			} else {
				// The check has ended at the same instant as the step, so select could have chosen either case. It always
				// belongs to the next step.
				s.loop.checker.announce()
			}
		}
	}
}

func (s *simulation) step() {
	s.observeCalls()
	s.next = s.loop.Step(time.Now(), s.topology)
	if routes := fmt.Sprintf("calls: %s, writes: %s", indexes(s.picker.calls), describe(s.picker.gate)); routes != s.routes {
		s.routes = routes
		s.print("%s", routes)
	}
	s.observeCalls()
}

// observeCalls picks again for as long as checks end without any time passing.
func (s *simulation) observeCalls() {
	for {
		synctest.Wait()
		s.pickCalls()
		synctest.Wait()
		for _, name := range slices.Sorted(maps.Keys(s.quorums)) {
			for range s.quorums[name].unreported.Swap(0) {
				s.print("check %s", name)
			}
		}
		select {
		case <-s.loop.CallsDue():
		default:
			return
		}
	}
}

// pickCalls does what gRPC would: it picks for the calls that wait, and releases those that have ended.
func (s *simulation) pickCalls() {
	s.calls = slices.DeleteFunc(s.calls, func(c *scriptCall) bool {
		if why := context.Cause(c); why != nil {
			s.print("%s ends: %s", c.name, strings.TrimPrefix(why.Error(), "quorumwise: "))
			c.done(balancer.DoneInfo{Err: map[bool]error{true: why}[why.Error() != "finished"]})
			return true
		}
		if c.done != nil {
			return false
		}
		picked, err := s.picker.Pick(balancer.PickInfo{Ctx: c.Call})
		if c.done = picked.Done; err == nil {
			s.print("%s goes to %s", c.name, connOf(c).Address)
		} else if err != balancer.ErrNoSubConnAvailable {
			s.print("%s is not sent: %s", c.name, status.Convert(err).Message())
			return true
		}
		return false
	})
}
