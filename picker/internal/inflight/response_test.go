package inflight

import (
	"testing"

	"google.golang.org/grpc/stats"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

func TestResponseBeginsWithItsHeaders(t *testing.T) {
	var observer ResponseObserver
	conn, c := &Conn{}, NewCall(t.Context(), rpc.Request{Kind: rpc.Read})
	c.Track(conn, Placement{})
	expect := func(when string, want Response) {
		if got := conn.Traffic().Calls[0].Response; got != want {
			t.Errorf("%s, the state is %d, want %d", when, got, want)
		}
	}
	expect("without an observer", Unobserved)
	for range 2 { // An interceptor can send the call again.
		observer.HandleRPC(observer.TagRPC(c, nil), &stats.OutHeader{})
		expect("after the request", Awaited)
		observer.HandleRPC(c, &stats.InHeader{})
		expect("after the headers", Begun)
	}
}

func TestOnlyACallThatNeedsAQuorumCountsAsServed(t *testing.T) {
	for r, want := range map[rpc.Request]bool{
		{Kind: rpc.Write}: true, {Kind: rpc.Login}: true, {Kind: rpc.Read, OfKeys: true}: true, {Kind: rpc.Read, OfKeys: true, Ranged: true}: true,
		{Kind: rpc.Read, OfKeys: true, Serializable: true}: false, {Kind: rpc.Read}: false, {Kind: rpc.Job}: false, {Kind: rpc.Other}: false,
	} {
		conn, c := &Conn{}, NewCall(t.Context(), r)
		c.Track(conn, Placement{})
		if c.Succeeded(); conn.Quorum.LastServed().IsZero() == want {
			t.Errorf("%+v counts: %t, want %t", r, !want, want)
		}
	}
}
