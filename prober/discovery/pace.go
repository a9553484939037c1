package discovery

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/warn"
)

const (
	// The interval between surveys doubles from minInterval to maxInterval, with a jitter of half.
	minInterval = time.Second
	maxInterval = 20 * time.Second
	// idleInterval replaces maxInterval while the given endpoints work and are used as they are.
	idleInterval = 5 * time.Minute
	// restartEvery limits how often failures shorten the interval. In an overload all clients see
	// failures, and their surveys must not add to it.
	restartEvery = time.Minute
	// fullSurveyEvery is how often a survey runs to its end although nothing seems to have changed.
	fullSurveyEvery = 16
	// listSpread is the time over which clients that start together spread the first survey of a list.
	listSpread = 4 * time.Second
	// searchInterval is the longest interval while the leader is searched for.
	searchInterval = 4 * time.Second
)

// pace decides when the next survey starts, and whether it may end early.
type pace struct {
	active, idle, listed backoff.BackOff
	hadMembers           bool // members were in use once, so a name that has lost them may get them back
	surveys              int
	restarted            time.Time
	settled              *findings     // the latest survey, unless it has to be repeated in full
	missingLeader        membership.ID // see onMissingLeader
	searchUntil          time.Time
}

func newPace() *pace {
	doubling := func(first, last time.Duration) backoff.BackOff {
		return backoff.NewExponentialBackOff(backoff.WithInitialInterval(first), backoff.WithMaxInterval(last),
			backoff.WithMultiplier(2), backoff.WithMaxElapsedTime(0))
	}
	return &pace{active: doubling(minInterval, maxInterval), idle: doubling(minInterval, idleInterval), listed: doubling(idleInterval, idleInterval)}
}

// onSurvey returns the time until the next survey: up to maxInterval once discovered members have been in use or while no
// endpoint answers, and otherwise up to idleInterval. A failure shortens it at most once per restartEvery, see
// [pace.onFailure].
//
// After a complete survey, the next one ends after one connection per endpoint if nothing has changed. One survey in
// fullSurveyEvery runs to its end regardless.
func (p *pace) onSurvey(f *findings) time.Duration {
	p.surveys++
	p.settled = nil
	if f.isComplete() && p.surveys%fullSurveyEvery != 0 {
		p.settled = f
	}
	p.hadMembers = p.hadMembers || f.plan().inUse()
	switch {
	case p.hadMembers || len(f.answersAt(f.config.Endpoints...)) == 0:
		return p.active.NextBackOff()
	case f.isComplete() && len(f.warnings()) == 0:
		return p.listed.NextBackOff() // A list of members is protected as it is.
	}
	return p.idle.NextBackOff()
}

// shorten brings the next survey forward while the leader is searched for, and to when a suspicion is due. Only a full
// survey may confirm that.
func (p *pace) shorten(now time.Time, wait time.Duration, current plan, suspected board) time.Duration {
	if now.Before(p.searchUntil) && current.lacks(p.missingLeader) {
		wait = min(wait, searchDelay())
	}
	if untilDue := suspected.NextLook(now.Add(wait)).Sub(now); untilDue < wait {
		p.settled = nil
		return untilDue
	}
	return wait
}

// onMissingLeader starts the search for a leader without a route, and may return a new time until the next survey. A restarted
// member has to be found soon after DNS has it again, or the prober would blame the endpoints for its absence.
func (p *pace) onMissingLeader(now time.Time, leader membership.ID) (time.Duration, bool) {
	if leader == p.missingLeader && now.Before(p.searchUntil) {
		return 0, false // Each client that shares the loop reports it.
	}
	p.missingLeader, p.searchUntil = leader, now.Add(warn.RestartTime)
	return rand.N(minInterval), true
}

func searchDelay() time.Duration { return searchInterval - rand.N(searchInterval/2) }

// onFailure makes the next survey a full one. It may also return a new time until that survey, which
// leaves room for the failover.
func (p *pace) onFailure(now time.Time) (time.Duration, bool) {
	p.settled = nil
	if now.Sub(p.restarted) < restartEvery {
		return 0, false
	}
	p.restarted = now
	p.active.Reset()
	return p.active.NextBackOff(), true
}

// hasNewFailure reports whether members may have moved or been replaced between two snapshots.
func hasNewFailure(before, after *prober.Snapshot) bool {
	if before.Lost.IsZero() && !after.Lost.IsZero() {
		return true
	}
	return slices.ContainsFunc(after.Members, func(m prober.Member) bool {
		failing := m.State == prober.Unhealthy || (m.State == prober.Excluded && !m.Draining)
		return failing && !slices.ContainsFunc(before.Members, func(old prober.Member) bool {
			return old.Endpoint == m.Endpoint && old.ID == m.ID && old.State == m.State
		})
	})
}

// firstDelay returns the time until the first survey. For a list of endpoints in the mode [Auto], that is minInterval plus
// a random part of listSpread, unless discovered members are already in use. A list is usually protected without a survey.
// The delay spares a short-lived client the connections, and the members the load of a fleet that is starting.
func (c Config) firstDelay(p plan) time.Duration {
	if len(c.Endpoints) == 1 || c.Mode != Auto || p.inUse() {
		return 0
	}
	return minInterval + rand.N(listSpread)
}
