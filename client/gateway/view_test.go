package gateway

import (
	"context"
	"net"
	"slices"
	"testing"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

func TestWhenTheFirstClientsAreServed(t *testing.T) {
	for _, tt := range []struct {
		members string
		prefer  Prefer
		warning prober.Cause
		want    bool
	}{
		{"??", Any, "", true},
		{"h", Any, "", false},
		{"h", Any, discovery.CauseSingleEndpoint, true},
		{"h", Any, prober.CauseLeaderNotListed, false},
		{"hs", Leader, "", false},
		{"sh", Leader, "", true},
		{"hs", Leader, prober.CauseLeaderUnknown, true},
	} {
		snapshot := &prober.Snapshot{Members: membersIn(tt.members)}
		if tt.warning != "" {
			snapshot.Warnings = []prober.Warning{{Cause: tt.warning}}
		}
		if got := newView(snapshot, &discovery.Result{}, Config{Prefer: tt.prefer}).settled(tt.prefer); got != tt.want {
			t.Errorf("%+v: settled is %v", tt, got)
		}
	}
}

func TestSharedEndpointIsTheLastResort(t *testing.T) {
	g := newGateway(Config{Prefer: Leader}, listenOnLoopback(t))
	g.view = view{members: membersIn("hh"), shared: []string{"shared"}}
	var dialled []string
	g.dialer = func(_ context.Context, address string) (net.Conn, error) {
		dialled = append(dialled, address)
		switch address {
		case "b":
			g.view.members = membersIn("hu") // It is ejected during the dial.
		case "a":
			return nil, net.ErrClosed
		}
		conn, _ := net.Pipe()
		return conn, nil
	}
	if _, err := g.tryEachMember(t.Context(), nil); err != nil || !slices.Equal(dialled, []string{"b", "a", "shared"}) {
		t.Errorf("dialled %v: %v", dialled, err)
	}
}
