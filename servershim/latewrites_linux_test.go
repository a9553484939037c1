package servershim

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/sockdiag"
)

func TestLostPeers(t *testing.T) {
	at := func(host string, waits bool, silent time.Duration) sockdiag.Conn {
		return sockdiag.Conn{Host: netip.MustParseAddr(host), Pending: waits, Silent: silent}
	}
	got := lost([]sockdiag.Conn{
		at("10.0.0.1", true, 3*time.Second), // cut off
		at("10.0.0.1", false, time.Minute),
		at("10.0.0.2", true, 3*time.Second), // cut off a moment ago
		at("10.0.0.2", true, 2*time.Second),
		at("10.0.0.3", false, 3*time.Second), // has nothing to say
	}, 2500*time.Millisecond)
	if !slices.Equal(got, []netip.Addr{netip.MustParseAddr("10.0.0.1")}) {
		t.Error(got)
	}
}

func TestNextScanWaitsUntilAPeerCouldBeLost(t *testing.T) {
	at := func(host string, silent time.Duration) sockdiag.Conn {
		return sockdiag.Conn{Host: netip.MustParseAddr(host), Silent: silent}
	}
	accepted := []sockdiag.Conn{at("10.0.0.1", time.Minute), at("10.0.0.1", 0), at("10.0.0.2", 1500*time.Millisecond), at("10.0.0.2", time.Minute)}
	if got := timeUntilLost(accepted, 2*time.Second); got != 500*time.Millisecond {
		t.Errorf("%v, want the half second that is left to the second host", got)
	}
	if got := timeUntilLost(nil, 2*time.Second); got != 2*time.Second {
		t.Errorf("%v without connections, want the whole limit", got)
	}
}
