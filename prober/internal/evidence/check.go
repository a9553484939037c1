package evidence

import (
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// checkState is what our own quorum checks of a member have shown.
type checkState struct {
	lastSent     time.Time
	lastAnswered time.Time          // When the newest check that has ended was sent.
	lastSuccess  time.Time          // When one last succeeded, even late. Zero if one has missed its round since.
	failure      membership.Failure // Why the latest one failed, if it did.
	everPassed   bool               // So the endpoint has the right scheme, and accepts our certificate.
}

func (c *checkState) record(now, sent time.Time, err error) {
	if sent.Before(c.lastAnswered) {
		return // A newer check has overtaken this one.
	}
	c.lastAnswered = sent
	if err == nil {
		c.lastSuccess, c.failure, c.everPassed = now, membership.Failure{}, true
		return
	}
	c.lastSuccess = time.Time{}
	c.failure = membership.FailureOf(err).After(c.failure)
	if c.everPassed {
		c.failure = c.failure.AfterSuccess()
	}
}

// expire takes in that a round has ended without the answer to the newest check.
func (c *checkState) expire() {
	if c.lastSuccess.Before(c.lastSent) {
		c.lastSuccess = time.Time{}
	}
}

func (c checkState) inFlight() bool { return c.lastSent.After(c.lastAnswered) }

// WasChecked reports whether a member has ever been sent a check.
func (c *Collector) WasChecked(i int) bool { return !c.members[i].checks.lastSent.IsZero() }

// OnCheck takes in the end of the check that was sent at the given time.
func (c *Collector) OnCheck(now time.Time, cluster finding.Cluster, i int, sent time.Time, err error) {
	mem, took := &c.members[i], now.Sub(sent)
	inRound := c.recordInRound(now, cluster, i, sent, err)
	mem.checks.record(now, sent, err)
	if err != nil {
		return
	}
	mem.demand.outdated = false
	mem.rtt.record(now, answer{
		sent:       sent,
		inTime:     inRound || took <= timing.Deadline, // No round waits for some checks.
		hasShim:    mem.shim.present(now),
		peerPassed: sent.After(c.schedule.lastUncounted),
	})
	if mem.shim.vouches(now) {
		mem.rtt.correct(took)
	}
}
