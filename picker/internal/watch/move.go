package watch

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/resume"
)

const (
	// maxMoveHold is how long a stream stays on an ejected member if moving would end one of
	// its watches. Only that member can still serve that watch, and it may recover.
	maxMoveHold      = 3 * time.Second
	holdPollInterval = 100 * time.Millisecond
	// moveCheckTimeout limits the reads that precede a move.
	moveCheckTimeout = time.Second
	// maxHarmlessReplay is how many revisions an optional move may make the next member scan.
	maxHarmlessReplay = 10_000
	// spreadRetryAfter is the pause after an optional move was found harmful.
	spreadRetryAfter = 15 * time.Second
)

// eviction asks a stream to leave its member for as long as wanted returns true.
type eviction struct {
	why    error
	wanted func() bool
}

// Evict implements route.Mover.
func (a *attempt) Evict(why error, wanted func() bool) {
	offer(a.evictions, eviction{why, wanted})
}

// Spread implements route.Mover.
func (a *attempt) Spread(why error) { offer(a.spreads, why) }

// isCheapToMove reports whether the next member would have little history to scan.
func (a *attempt) isCheapToMove() bool {
	a.owner.mu.Lock()
	defer a.owner.mu.Unlock()
	session := a.owner.session
	return session.Resumable() && !session.Recreating() && session.Replay() <= maxHarmlessReplay
}

func (a *attempt) serveMoves() {
	var stayUntil time.Time
	for {
		select {
		case <-a.ctx.Done():
			return
		case e := <-a.evictions:
			// Whatever the check finds, staying on a lost member any longer would be worse.
			_ = a.awaitSafeMove(e.wanted)
			if e.wanted() {
				a.stream.End(e.why)
				return
			}
		case why := <-a.spreads:
			if time.Now().Before(stayUntil) {
				continue
			}
			notEvicted := func() bool { return len(a.evictions) == 0 }
			if a.awaitSafeMove(notEvicted) == nil && a.isCheapToMove() {
				a.stream.End(why)
				return
			}
			stayUntil = time.Now().Add(spreadRetryAfter)
		}
	}
}

// awaitSafeMove returns nil if every watch can be recreated on another member. Otherwise it gives
// the member some time to advance the watches, while the move is wanted.
func (a *attempt) awaitSafeMove(wanted func() bool) error {
	deadline := time.Now().Add(maxMoveHold)
	var err error
	for checked := int64(-1); ; {
		a.owner.withSession(func(s *resume.Session) { s.RequestProgress(time.Now()) })
		if revision := a.owner.compactionCheck().GetRevision(); revision != checked {
			checked, err = revision, a.checkMove()
		}
		if !endsWatches(err) || time.Now().After(deadline) {
			return err
		}
		if !sleep(a.ctx, holdPollInterval) || !wanted() {
			return err
		}
	}
}

// endsWatches reports whether a check has shown that a watch could not be recreated elsewhere. etcd
// checks credentials only when it creates a watch, so an open stream outlives them.
func endsWatches(err error) bool {
	return errors.Is(err, rpctypes.ErrCompacted) || membership.IsAuthError(err)
}

func (a *attempt) checkMove() error {
	ctx, cancel := context.WithTimeout(a.ctx, moveCheckTimeout)
	defer cancel()
	if err := a.owner.checkCompaction(ctx); !errors.Is(err, errBehind) {
		return err
	}
	return nil // The stream is still open, so it can be ahead of any read.
}
