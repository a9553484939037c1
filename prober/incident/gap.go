package incident

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// gap is a time in which nothing that needs a quorum has succeeded, neither a check nor a call. Type [quorum] decides
// whether it is an outage.
type gap struct {
	began   time.Time // When something last succeeded.
	noticed time.Time
	ended   time.Time // Zero while it lasts.

	isOutage bool
	leader   string // The leader at its beginning, if that was known.
	// pings has the result of each member's first ping. A later one may already show the recovery.
	pings map[string]ping
}

type ping struct {
	answered bool
	seen     time.Time // When it first had a result. A ping that is overdue can still be answered within [timing.Ping].
	// wasEjected is set for a member that had failed before, so that its silence does not explain the gap.
	wasEjected bool
}

func (g *gap) notePing(now time.Time, name string, m Member) {
	if g.pings == nil {
		g.pings = make(map[string]ping)
	}
	switch first, isKnown := g.pings[name]; {
	case !isKnown && (m.AnswersPings || m.IgnoresPings):
		g.pings[name] = ping{answered: m.AnswersPings, seen: now, wasEjected: m.Ejected}
	case isKnown && m.AnswersPings && now.Sub(first.seen) < timing.Ping:
		first.answered = true
		g.pings[name] = first
	}
}

// hasSilenceSince reports whether a member that was in use has owed the answer to its ping since the given time.
func (g gap) hasSilenceSince(t time.Time) bool {
	for _, p := range g.pings {
		if !p.answered && !p.wasEjected && !p.seen.After(t) {
			return true
		}
	}
	return false
}

// length is how long the gap has lasted by now.
func (g gap) length(now time.Time) time.Duration { return cmp.Or(g.ended, now).Sub(g.began) }

// outageLine describes an outage that has ended. It names no cause, because a partition, a hanging disk and an overload
// look alike from here.
func (g gap) outageLine(now time.Time) line {
	attrs := []slog.Attr{duration("for", g.length(now))}
	if len(g.pings) > 0 {
		attrs = append(attrs, slog.String("answered_pings", g.members(true)), slog.String("silent", g.members(false)))
	}
	if g.leader != "" {
		attrs = append(attrs, slog.String("leader_before", g.leader))
	}
	if ago := now.Sub(g.ended); ago >= minDelay {
		attrs = append(attrs, duration("ended_ago", ago))
	}
	return line{slog.LevelWarn, outageEnded, "an outage has ended, in which no etcd member passed a quorum check", attrs}
}

// members lists those that have answered their ping, or those that have not.
func (g gap) members(answered bool) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(g.pings)), func(name string) bool { return g.pings[name].answered != answered })
	return cmp.Or(strings.Join(names, ", "), "none")
}
