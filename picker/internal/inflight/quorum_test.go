package inflight

import (
	"testing"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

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
