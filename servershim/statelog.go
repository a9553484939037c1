package servershim

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"github.com/quorumwise/quorumwise/healthsvc"
)

const (
	// A shim logs stateBurst changes as they come, which covers its start and an election, and then one per stateInterval.
	stateBurst, stateInterval = 8, time.Minute
	// stableAfter is how long a state has to last to be logged beyond that limit.
	stableAfter = 15 * time.Second
)

// stateLog logs the changes of the member's state. A member that waits for a slow disk loses and regains its quorum
// several times a second, so beyond a limit only two things are logged: a fault that follows a line without one, and a state
// that has lasted. The latest line is thus never a false all-clear.
type stateLog struct {
	log   *slog.Logger
	limit *rate.Limiter

	changed     time.Time // When the state last changed.
	unlogged    int       // The changes since the latest line.
	showedFault bool      // That line was a warning.
}

func newStateLog(log *slog.Logger) *stateLog {
	return &stateLog{log: log, limit: rate.NewLimiter(rate.Every(stateInterval), stateBurst)}
}

// observe takes in each state that is published.
func (l *stateLog) observe(now time.Time, s healthsvc.State, hasChanged bool) {
	if hasChanged {
		l.changed = now
		l.unlogged++
	}
	if l.unlogged == 0 {
		return
	}
	isFault := s.Why() != "" && !s.Learner
	isNewFault := isFault && !l.showedFault
	if !l.limit.AllowN(now, 1) && !isNewFault && now.Sub(l.changed) < stableAfter {
		return
	}
	level := slog.LevelInfo
	if isFault {
		level = slog.LevelWarn
	}
	l.log.Log(context.Background(), level, "state of the member", "member", s.Member, "serving", s.Serving,
		"quorum", s.Quorum, "why", s.Why(), "leader", s.Leader, "term", s.Term, "changes", l.unlogged, "event", "member_state")
	l.unlogged = 0
	l.showedFault = isFault
}
