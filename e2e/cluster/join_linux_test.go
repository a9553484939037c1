//go:build acceptance

package cluster

import (
	"testing"
	"time"
)

// The newcomer asks the first member for the member list, and exits unless it is in there.
func TestMemberJoinsWhileAFollowerLags(t *testing.T) {
	n := NewRelays()
	t.Cleanup(func() { n.Close() })
	c := start(t, Config{Network: n, SlowDisks: true})
	lagging, leader := c.Members()[0], c.Members()[1]
	if err := c.Transfer(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	if err := lagging.SlowDisk(300 * time.Millisecond); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Add(t.Context(), true); err != nil {
		t.Error(err)
	}
}
