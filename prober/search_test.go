package prober

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/membership"
)

func TestShimSearchWaitsForTheFirstQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379")
		defer c.Close()
		setLost := func(lost bool) { c.Set(func() { c.Members[0].Lost, c.Members[1].Lost = lost, lost }) }
		setLost(true)
		h := Open(Config{Endpoints: []Endpoint{{Address: "a:2379"}, {Address: "b:2379"}}, Dial: c.Dial, Identity: t.Name()})
		defer h.Close()
		time.Sleep(time.Minute)
		if dials := c.Dials("a:2378"); dials > 0 {
			t.Errorf("%d connections to a shim before there was a quorum", dials)
		}
		setLost(false)
		time.Sleep(2 * time.Second)
		if c.Dials("a:2378") == 0 {
			t.Error("no shim was sought after the quorum had come")
		}
	})
}

// The search at the second member begins later, so its first heartbeat cannot show that.
func TestShimWithoutAnIDSpeaksForNeitherOfTwoMembersOnItsHost(t *testing.T) {
	now := time.Now()
	m := newMachine(now, Config{})
	m.setEndpoints([]Endpoint{{Address: "host:1"}, {Address: "host:2"}, {Address: "other:1"}})
	for i, shim := range []string{"host:2378", "host:2378", "other:2378"} {
		m.members[i].rtt.mean = time.Millisecond
		beat := heartbeat{shim: shim, report: membership.Report{Quorum: true}}
		if got, want := m.acceptsHeartbeat(now, m.members[i], beat), i == 2; got != want {
			t.Errorf("member %d accepts it: %t, want %t", i, got, want)
		}
	}
}

func TestOnlyAProberWithoutCallsYields(t *testing.T) {
	for use, want := range map[Usage]bool{Unused: true, Quiet: true, Busy: false} {
		now := time.Now()
		m := newMachine(now, Config{})
		m.setEndpoints([]Endpoint{{Address: "a"}, {Address: "b"}})
		m.setUse(now, true, func(Endpoint) Usage { return use })
		if got := m.advance(now).yields; got != want {
			t.Errorf("with use %d: %t, want %t", use, got, want)
		}
	}
}
