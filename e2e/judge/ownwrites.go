package judge

import (
	"cmp"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func isFutureRevision(r load.Record) bool {
	return strings.Contains(r.Err, rpctypes.ErrFutureRev.Error())
}

// missedWrites describes the calls that did not show what their worker had already written or read. A connection to one
// member has none. Ours may have them only around a fault, when it changes the member.
func missedWrites(ours []load.Record, p load.Play, truth habit.Truth) []string {
	missed := keep(ours, func(r load.Record) bool {
		stale := r.What == habit.ReadBack && r.Err == "" && r.Rev < r.Expect
		return (stale || isFutureRevision(r)) && truth.Calm(during(r), settleTime)
	})
	call := func(r load.Record) string { return kind(r.Worker) + " " + r.Value }
	return firstOfEach(missed, call, func(r load.Record) string {
		if r.What == habit.Transferred {
			return who(p, r) + ": " + r.Err
		}
		return fmt.Sprintf("%s, a %s, missed what came before: %s", who(p, r), r.Value, cmp.Or(r.Err, fmt.Sprintf("it shows %d, want %d", r.Rev, r.Expect)))
	})
}

// tornTransfers describes the transactions that read their two accounts at different revisions.
func tornTransfers(app []load.Record, p load.Play) (bad []string) {
	for _, r := range app {
		if r.What == habit.Transferred && r.Value != "0" {
			bad = append(bad, fmt.Sprintf("%s read accounts with the sum %s, want 0", who(p, r), r.Value))
		}
	}
	return bad
}
