package scenario

import (
	"context"
	"fmt"

	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// checkRecovery asks both applications whether their clients work on the healthy cluster. The official client's results
// matter only if ours is stuck, so the check ends as soon as ours has passed.
func (r *run) checkRecovery(ctx context.Context) error {
	if err := r.writeWatchedKeys(ctx, recovery.Value); err != nil {
		return fmt.Errorf("begin the recovery check: %w", err)
	}
	r.note("the recovery check begins")
	checking, cancel := context.WithTimeout(ctx, recovery.Timeout)
	official := make(chan []load.Record)
	go func() { official <- r.Apps[load.Official].CheckRecovery(checking) }()
	ours := r.Apps[load.Ours].CheckRecovery(checking)
	cancel()
	r.play.Recovery = map[string][]load.Record{load.Ours: ours, load.Official: <-official}
	return ctx.Err()
}
