package prober

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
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
