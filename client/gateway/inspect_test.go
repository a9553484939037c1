package gateway

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestHostIsForgottenOnceNoClientDialsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, open := newGateway(Config{}, nil), &relay{}
		open.host.Store(new("99"))
		g.relays[open] = struct{}{}
		for i := range 200 {
			g.requestInspection(fmt.Sprint(i / 2))
		}
		if hosts := g.dialledHosts(); len(slices.Compact(hosts)) != maxHosts {
			t.Errorf("got %v, want the latest %d", hosts, maxHosts)
		}
		time.Sleep(hostMemory)
		if hosts := g.dialledHosts(); !slices.Equal(hosts, []string{"99"}) {
			t.Errorf("got %v, want only that of the open connection", hosts)
		}
	})
}
