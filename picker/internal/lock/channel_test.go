package lock

import (
	"strconv"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/recipe"
)

// Even a release that fails forgets its key, because the caller may never try again.
func TestReleaseForgetsOnlyItsOwnKey(t *testing.T) {
	key, revisions := []byte("name/1"), recipe.Revisions{Create: 2, Mod: 3}
	for _, tt := range releasesOf(key, revisions.Create) {
		synctest.Test(t, func(t *testing.T) {
			request, err := proto.Marshal(tt.request)
			if err != nil {
				t.Fatal(err)
			}
			c := newCall(t.Context(), chain.Call{Channel: channelRefusing(t, rpctypes.ErrGRPCInvalidAuthToken)}, request)
			c.state.noteHeld(string(key), revisions)
			c.state.noteHeld("other/1", revisions)
			_, _ = tt.release(c, t.Context())
			if held := c.state.held; len(held) != 1 || held["other/1"] != revisions {
				t.Errorf("after %s, the channel remembers %v, want only the other key", tt.method, held)
			}
		})
	}
}

func TestLocksThatAreNeverReleasedTakeBoundedMemory(t *testing.T) {
	var state channelState
	for i := range 2 * maxHeldKeys {
		if state.noteHeld(strconv.Itoa(i), recipe.Revisions{}); len(state.held) > maxHeldKeys {
			t.Fatalf("%d keys are remembered, want at most %d", len(state.held), maxHeldKeys)
		}
	}
}
