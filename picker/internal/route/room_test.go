package route

import (
	"bytes"
	"context"
	"io"
	"net"
	"runtime"
	"sync"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober"
)

// prefaceConn is a connection on which only the server's settings can be read.
type prefaceConn struct {
	net.Conn
	preface bytes.Buffer
}

func (c *prefaceConn) Read(p []byte) (int, error) { return c.preface.Read(p) }

// yielding is the picker of a member. It lets other streams be picked before this one counts.
type yielding struct{}

func (yielding) Pick(balancer.PickInfo) (balancer.PickResult, error) {
	runtime.Gosched()
	return balancer.PickResult{}, nil
}

// limitedPicker has three healthy members that announce these limits of streams. The first is the leader.
func limitedPicker(t *testing.T, limits [3]uint32) *picker {
	p := pickerOf("*H H H")
	p.wake = func() {}
	for i, limit := range limits {
		p.calls[i].picker = yielding{}
		connectWithLimit(t, p.all[i].conn, limit)
	}
	return p
}

// connectWithLimit gives the connection a new socket.
func connectWithLimit(t *testing.T, conn *inflight.Conn, limit uint32) {
	socket := &prefaceConn{}
	if err := http2.NewFramer(&socket.preface, nil).WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: limit}); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(conn.Streams.Observe(socket)); err != nil {
		t.Fatal(err)
	}
}

func openStream(p *picker, kind rpc.Kind) (balancer.PickResult, error) {
	return p.Pick(balancer.PickInfo{Ctx: callOf(context.Background(), rpc.Request{Kind: kind})})
}

// fill opens 100 streams at once, and returns how many each member has.
func fill(p *picker, kind rpc.Kind) (held [3]int64) {
	var opening sync.WaitGroup
	for range 100 {
		opening.Go(func() { _, _ = openStream(p, kind) })
	}
	opening.Wait()
	for i := range held {
		held[i], _ = p.all[i].conn.Streams.Usage()
	}
	return held
}

func TestLastingStreamsLeaveTwoForCalls(t *testing.T) {
	for _, kind := range []rpc.Kind{rpc.Watch, rpc.Keepalive, rpc.OfMethod(rpc.ObserveMethod).Kind} {
		p := limitedPicker(t, [3]uint32{8, 20, 30})
		p.local = p.calls[:1] // The nearest member cannot take all watches.
		if got, want := fill(p, kind), [3]int64{6, 18, 28}; got != want {
			t.Errorf("kind %d: the members have %v streams, want %v", kind, got, want)
		}
		if _, err := openStream(p, kind); err != balancer.ErrNoSubConnAvailable {
			t.Errorf("kind %d: a further stream gets %v, but should wait", kind, err)
		}
	}
}

func TestBriefStreamsNeitherWaitForRoomNorTakeIt(t *testing.T) {
	p := limitedPicker(t, [3]uint32{10, 10, 10})
	openBrief := func() {
		c := callOf(t.Context(), rpc.Request{Kind: rpc.Keepalive})
		c.Stream.IsBrief = true
		if _, err := p.Pick(balancer.PickInfo{Ctx: c}); err != nil {
			t.Fatal(err)
		}
	}
	for range 30 {
		openBrief()
	}
	if got, want := fill(p, rpc.Watch), [3]int64{18, 18, 18}; got != want {
		t.Errorf("the members have %v streams, want %v", got, want)
	}
	openBrief()
}

func TestLowLimitKeepsNoSpareStreams(t *testing.T) {
	if got := fill(limitedPicker(t, [3]uint32{7, 7, 7}), rpc.Watch); got[0]+got[1]+got[2] != 100 {
		t.Errorf("the members have %v streams, want all 100", got)
	}
}

func TestOnlyAStreamThatLeavesAFullConnectionWakesTheOthers(t *testing.T) {
	p, wakes := limitedPicker(t, [3]uint32{10, 10, 10}), 0
	p.wake = func() { wakes++ }
	var streams []balancer.PickResult
	for range 3 * 8 {
		s, err := openStream(p, rpc.Watch)
		if err != nil {
			t.Fatal(err)
		}
		streams = append(streams, s)
	}
	for _, s := range streams {
		s.Done(balancer.DoneInfo{})
	}
	if wakes != 3 {
		t.Errorf("the waiting streams were woken %d times, want once for each connection", wakes)
	}
}

func TestOnlyAKeepaliveStreamWithoutAMemberTakesTheRoomOfAMemberThatIsHeldDown(t *testing.T) {
	heldDown, cutOff := prober.Member{State: prober.Unhealthy}, prober.Member{State: prober.Unhealthy, AnswersPings: true}
	for name, c := range map[string]struct {
		others prober.Member
		kind   rpc.Kind
		leaves *prober.Member // The health of the member that a replacement leaves.
		fit    bool
	}{
		"a new keepalive stream":       {others: heldDown, kind: rpc.Keepalive, fit: true},
		"one that is at such a member": {others: heldDown, kind: rpc.Keepalive, leaves: &heldDown},
		"one whose member has failed":  {others: heldDown, kind: rpc.Keepalive, leaves: &cutOff, fit: true},
		"a watch":                      {others: heldDown, kind: rpc.Watch},
		"members that are cut off":     {others: cutOff, kind: rpc.Keepalive},
		"members that are frozen":      {others: prober.Member{State: prober.Unhealthy, IgnoresPings: true}, kind: rpc.Keepalive},
		"suspect members":              {others: prober.Member{State: prober.Suspect}, kind: rpc.Keepalive},
	} {
		p := limitedPicker(t, [3]uint32{8, 8, 8})
		p.calls, p.local, p.failing = p.calls[:1], p.calls[:1], p.calls[1:]
		p.failing[0].health, p.failing[1].health = c.others, c.others
		fill(p, rpc.Watch)
		call := callOf(t.Context(), rpc.Request{Kind: c.kind})
		if c.leaves != nil {
			call.Stream.Replaces, p.failing[0].health = p.failing[0].conn, *c.leaves
		}
		if _, err := p.Pick(balancer.PickInfo{Ctx: call}); (err == nil) != c.fit {
			t.Errorf("%s: got %v, want a member: %t", name, err, c.fit)
		}
	}
}

func TestRefuserGetsAStreamOnlyIfNoOtherMemberHasRoom(t *testing.T) {
	p := limitedPicker(t, [3]uint32{100, 10, 20})
	c := callOf(t.Context(), rpc.Request{Kind: rpc.Keepalive})
	c.Refusers = inflight.Refusers{p.all[0].conn}
	for range 8 + 18 + 1 {
		if _, err := p.Pick(balancer.PickInfo{Ctx: c}); err != nil {
			t.Fatal(err)
		}
	}
	if held, _ := p.all[0].conn.Streams.Usage(); held != 1 {
		t.Errorf("the refuser has %d streams, want only the last", held)
	}
}

func TestHalfUsedLeaderRelievesAFollowerOfOneStreamAtATime(t *testing.T) {
	p := limitedPicker(t, [3]uint32{100, 100, 100})
	fill(p, rpc.Keepalive)
	open := func() balancer.PickResult {
		c := callOf(t.Context(), rpc.Request{Kind: rpc.Keepalive})
		c.Stream.OverloadsFollower = true
		result, err := p.Pick(balancer.PickInfo{Ctx: c})
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
	expectAtLeader := func(want int32) {
		t.Helper()
		if got := p.all[0].conn.Count(rpc.Keepalive); got != want {
			t.Fatalf("the leader has %d streams, want %d", got, want)
		}
	}
	expectAtLeader(50)
	first := open()
	open()
	expectAtLeader(51)
	first.Done(balancer.DoneInfo{})
	open()
	expectAtLeader(51)
}

// A proxy that asks for a new connection keeps serving the streams of the old socket.
func TestStreamsCountOnlyAgainstTheirOwnSocket(t *testing.T) {
	p := limitedPicker(t, [3]uint32{10, 10, 10})
	old, err := openStream(p, rpc.Watch)
	if err != nil {
		t.Fatal(err)
	}
	fill(p, rpc.Watch)
	for _, member := range p.all {
		connectWithLimit(t, member.conn, 10)
	}
	if _, err := openStream(p, rpc.Watch); err != nil {
		t.Fatalf("the new sockets have no room: %v", err)
	}
	fill(p, rpc.Watch)
	old.Done(balancer.DoneInfo{})
	if _, err := openStream(p, rpc.Watch); err == nil {
		t.Error("the end of a stream on an old socket has made room on a new one")
	}
}
