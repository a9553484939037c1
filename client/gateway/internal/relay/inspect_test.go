package relay

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestHostIsForgottenOnceNoClientDialsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, open := New(Config{}), &connection{}
		open.host.Store(new("99"))
		r.connections[open] = struct{}{}
		for i := range 200 {
			r.requestInspection(fmt.Sprint(i / 2))
		}
		if hosts := r.dialledHosts(); len(slices.Compact(hosts)) != maxHosts {
			t.Errorf("got %v, want the latest %d", hosts, maxHosts)
		}
		time.Sleep(hostMemory)
		if hosts := r.dialledHosts(); !slices.Equal(hosts, []string{"99"}) {
			t.Errorf("got %v, want only that of the open connection", hosts)
		}
	})
}
