package incident

import (
	"log/slog"
	"slices"
	"time"
)

const (
	// minSlowAnswer is by how much a slow answer exceeds twice the usual time of a check.
	minSlowAnswer = 200 * time.Millisecond
	// Slowness takes a series of minSlowAnswers, one after the other, which add up to minSlowTime. After a stall or an
	// election, all waiting calls are answered at once, and the next ones are fast.
	minSlowAnswers, minSlowTime = 3, 2 * time.Second
	// slownessMemory is how long after its latest sign slowness counts as going on. A slow disk shows only while it is
	// written to.
	slownessMemory = 15 * time.Second
)

// slowness is a time in which the members have a quorum, but answer much later than usual. It begins only with missed
// checks. But it goes on while answers are slow, because checks and shims soon adapt their deadlines, which is no recovery.
type slowness struct {
	usual  time.Duration // The time of a check before the trouble.
	missed time.Time     // When a check was last missed.
	series series

	seen    time.Time // When it last showed.
	counted time.Time // Its time has been added up until then.
}

// series is a run of slow answers that do not overlap. A pause, an outage or a fast write ends it, so stalls that recur
// do not add up. A fast read does not, because it needs no disk.
type series struct {
	began, ended time.Time
	answers      int
	sum          time.Duration
}

func (s series) isOpen(now time.Time) bool { return now.Sub(s.ended) < settleTime }

func (s *slowness) endsAt() time.Time { return s.seen.Add(slownessMemory) }

func (s *slowness) lasts(now time.Time) bool { return now.Before(s.endsAt()) }

func (s *slowness) observe(now time.Time, v View, areMissingChecks bool, found *changes) {
	switch {
	case v.hasLateFollowers():
		s.missed = now
		s.confirm(now, now, found)
	case areMissingChecks:
		s.missed = now
	case !s.series.isOpen(now) && !s.lasts(now):
		s.usual = v.CheckTime
	}
}

// onAnswer takes in the latency of a success. After maxUnconfirmed without a missed check, any latency counts as usual.
func (s *slowness) onAnswer(now time.Time, answer Success, found *changes) {
	took := answer.Took
	began := now.Add(-took)
	if answer.Kind == Write && took < s.usual+minDelay {
		s.series = series{}
	}
	if took < 2*s.usual+minSlowAnswer || began.Before(s.series.ended) || now.Sub(s.missed) > maxUnconfirmed {
		return
	}
	if !s.series.isOpen(began) && !s.lasts(now) {
		if began.Sub(s.missed) > settleTime {
			return
		}
		s.series = series{began: began}
	}
	s.series.ended = now
	s.series.answers++
	s.series.sum += took
	if s.lasts(now) || s.series.answers >= minSlowAnswers && s.series.sum >= minSlowTime {
		s.confirm(now, s.series.began, found)
	}
}

// confirm takes in that the members have been slow from since until now.
func (s *slowness) confirm(now, since time.Time, found *changes) {
	if !s.lasts(now) {
		s.skipTo(since)
		found.slowSince = s.counted
		found.serious = true
	}
	found.slow += max(now.Sub(s.counted), 0)
	found.trouble = true
	s.seen = now
	s.skipTo(now)
}

// skipTo leaves the time before t out of the sum.
func (s *slowness) skipTo(t time.Time) { s.counted = later(s.counted, t) }

// hasLateFollowers reports whether the leader passes, while most members are ejected although they answer pings. The leader
// would have no quorum without them, so they are late and not partitioned. That is how a leader with a slow disk looks: its
// shim allows for that disk, but the checks of the followers wait for it too.
func (v View) hasLateFollowers() bool {
	late := 0
	for _, m := range v.Members {
		if m.Ejected && m.AnswersPings {
			late++
		}
	}
	leaderPasses := slices.ContainsFunc(v.Members, func(m Member) bool { return m.Healthy && m.ID == v.Leader })
	return v.Lost.IsZero() && leaderPasses && 2*late > len(v.Members)
}

func slownessLine(leader string) line {
	var attrs []slog.Attr
	if leader != "" {
		attrs = append(attrs, slog.String("leader", leader))
	}
	attrs = append(attrs, slog.String("remedy",
		"check the disk and load of the leader, the disks of the followers, the network's latency, and whether this process is at its CPU limit"))
	return line{slog.LevelWarn, membersSlow, "etcd has a quorum, but its members answer slowly", attrs}
}
