package incident

import (
	"log/slog"
	"net"
	"slices"
	"time"

	"golang.org/x/time/rate"
)

const (
	// settleTime is how long after its last trouble or loss an incident ends. A write that went to a lost leader is ended
	// 2 s after the election.
	settleTime = 3 * time.Second
	// leadIn is how long before the first sign of trouble an event can belong to it, because the checks take time to notice.
	leadIn = time.Second
	// maxLeadIn applies while trouble goes on without an incident, as when members are often suspect under load.
	maxLeadIn = time.Minute
	// leaseAftermath is how long after trouble the end of a lease is put down to that, and not to its owner.
	leaseAftermath = 10 * time.Second
	// minDelay is how long a call must have lasted for a missed check to explain its failure. It is a check's deadline.
	minDelay = 100 * time.Millisecond

	// An incident that goes on gets a first summary after ongoingAfter, or ongoingAfterLoss after its first loss. Further
	// ones follow only for new faults and losses, and at most once per summaryInterval.
	ongoingAfter, ongoingAfterLoss = 30 * time.Second, 10 * time.Second
	// After summaryBurst summaries, incidents also get only one per summaryInterval. An incident does not end before its
	// summary, so the later ones merge with it, and no count is dropped.
	summaryInterval, summaryBurst = time.Minute, 10
	// These are the most lines about outages and leaders, and about single events, between two summaries.
	maxFaultLines, maxEventLines = 4, 3
)

// line is one message for the log.
type line struct {
	level   slog.Level
	message string
	attrs   []slog.Attr
}

// status says why a summary is written.
type status string

const (
	over        status = "over"
	ongoing     status = "ongoing"     // The next summary repeats its counts.
	interrupted status = "interrupted" // The client or gateway was closed before the faults ended.
)

// tracker follows the incidents of one cluster, and says what to log. Its methods take the time, and return the lines.
type tracker struct {
	faults    faults
	seesCalls bool // See [Log.FollowCalls].
	summaries *rate.Limiter

	troubled time.Time // When there was last trouble, see [changes].
	window   window
}

// window is an incident, or else the recent past, which becomes part of one that begins now.
type window struct {
	began      time.Time // When its earliest call or fault began. It is zero while nothing has happened.
	opened     time.Time // When that was first reported.
	isIncident bool
	tally      tally

	slowCallFailed bool          // A call has failed that trouble could explain, if some shows.
	leaderChange   *leaderChange // It has not been logged yet.
	lastLoss       time.Time     // That of a serious event counts too.
	lastFault      time.Time     // When an ejection or an outage was last seen to last.

	reportAt   time.Time // When an ongoing incident is due for a summary, or zero if it has nothing new.
	reported   time.Time // When it last had one.
	faultLines int
	eventLines []eventClass
}

// eventClass is equal for events that need only one line between them.
type eventClass struct {
	reason          Reason
	host, userAgent string
}

func newTracker() *tracker {
	return &tracker{summaries: rate.NewLimiter(rate.Every(summaryInterval), summaryBurst)}
}

// observe takes in a view of the cluster.
func (s *tracker) observe(now time.Time, v View) (lines []line) {
	c := s.currentWindow(now)
	if s.faults.areOngoing() {
		c.lastFault = now
	}
	found := s.faults.observe(now, v, &c.tally)
	if found.trouble {
		s.troubled = now
	}
	if found.leader != nil {
		c.leaderChange = found.leader
	}
	if found.trouble || found.leader != nil {
		c.include(now.Add(-v.Stall))
	}
	if s.faults.lacksQuorum() {
		c.include(s.faults.outage.lost)
	}
	if found.serious || found.trouble && c.slowCallFailed {
		c.isIncident = true
	}
	if found.serious {
		c.reportBy(now.Add(ongoingAfter))
	}
	if found.endedOutage {
		lines = append(lines, c.limitFaultLine(s.faults.outageLine()))
	}
	return append(lines, s.takeLeaderLine()...)
}

// note takes in an event.
func (s *tracker) note(now time.Time, e Event) (lines []line) {
	began := now.Add(-e.Took)
	metTrouble := s.faults.areMissingChecks || !began.After(s.troubled)
	isRevoked := e.Kind == Lease && !metTrouble && now.Sub(s.troubled) > leaseAftermath
	if e.Weight == Routine || isRevoked || !metTrouble && isOrdinaryCall(e) {
		return nil
	}
	c := s.currentWindow(now)
	c.include(began)
	c.tally.add(e)
	if e.isLoss() {
		c.lastLoss, c.slowCallFailed = now, c.slowCallFailed || e.Took >= minDelay
		c.reportBy(now.Add(ongoingAfterLoss))
	}
	if e.Weight == Serious {
		c.lastLoss = now
	}
	c.isIncident = c.isIncident || e.Weight == Serious || metTrouble && c.slowCallFailed
	return append(s.takeLeaderLine(), c.takeEventLine(e)...)
}

// isOrdinaryCall reports whether a call is what a healthy cluster has all the time: one that is slow because it is large,
// or one that its caller cancels at once.
func isOrdinaryCall(e Event) bool {
	isBrief := e.Action == Failed && e.Weight == Incidental && e.Took > 0 && e.Took < minDelay
	return e.Action == Waited || isBrief
}

// currentWindow first forgets a recent past that no incident has followed.
func (s *tracker) currentWindow(now time.Time) *window {
	c := &s.window
	isCalm := !s.faults.areMissingChecks && now.Sub(later(c.opened, s.troubled)) > leadIn
	if !c.isIncident && (isCalm || now.Sub(c.opened) > maxLeadIn) {
		*c = window{}
	}
	if c.began.IsZero() {
		c.opened = now
	}
	return c
}

// include extends the window back to the given time.
func (c *window) include(t time.Time) {
	if c.began.IsZero() || t.Before(c.began) {
		c.began = t
	}
}

// reportBy has a summary written by the given time if the incident lasts until then.
func (c *window) reportBy(t time.Time) {
	if !c.reported.IsZero() {
		t = later(t, c.reported.Add(summaryInterval))
	}
	if c.reportAt.IsZero() || t.Before(c.reportAt) {
		c.reportAt = t
	}
}

// takeLeaderLine logs a change of the leader only as part of an incident, because a healthy cluster can have one too. It
// waits for the end of the outage, whose length the line has.
func (s *tracker) takeLeaderLine() []line {
	c := &s.window
	change := c.leaderChange
	if change == nil || !c.isIncident || s.faults.outage.isOngoing() {
		return nil
	}
	c.leaderChange = nil
	return []line{c.limitFaultLine(s.faults.leaderLine(*change))}
}

// limitFaultLine lowers a line to the debug level if the incident has had enough of them. The summary still has its figures.
func (c *window) limitFaultLine(l line) line {
	if c.faultLines++; c.faultLines > maxFaultLines {
		l.level = slog.LevelDebug
	}
	return l
}

// takeEventLine returns the line of an event that has a remedy, unless a like event or too many others have had one.
func (c *window) takeEventLine(e Event) []line {
	host, _, _ := net.SplitHostPort(e.Client) // A client that reconnects has another port.
	class := eventClass{e.Reason, host, e.UserAgent}
	hasRoom := len(c.eventLines) < maxEventLines && !slices.Contains(c.eventLines, class)
	if e.Remedy == "" || !c.isIncident || !hasRoom {
		return nil
	}
	c.eventLines = append(c.eventLines, class)
	return []line{{slog.LevelWarn, e.Detail, append(e.attrs(), slog.String("remedy", e.Remedy))}}
}

// nextSummary returns when a summary is due and with which status, or the zero time.
func (s *tracker) nextSummary(now time.Time) (time.Time, status) {
	c := &s.window
	if !c.isIncident {
		return time.Time{}, ""
	}
	due, kind := later(s.troubled, c.lastLoss).Add(settleTime), over
	if s.faults.areOngoing() || !c.reportAt.IsZero() && later(c.reportAt, now).Before(due) {
		due, kind = c.reportAt, ongoing
	}
	if missing := 1 - s.summaries.TokensAt(now); missing > 0 && !due.IsZero() {
		due = later(due, now.Add(time.Duration(missing*float64(summaryInterval))+time.Millisecond))
	}
	return due, kind
}

// advance returns the summary if one is due.
func (s *tracker) advance(now time.Time) []line {
	due, kind := s.nextSummary(now)
	if due.IsZero() || now.Before(due) {
		return nil
	}
	s.summaries.AllowN(now, 1)
	summary, c := s.summary(now, kind), &s.window
	if kind == over {
		*c = window{}
	} else {
		c.reportAt, c.reported, c.faultLines, c.eventLines = time.Time{}, now, 0, nil
	}
	return []line{summary}
}

// finish returns the summary of an incident that has not had its last one.
func (s *tracker) finish(now time.Time) []line {
	switch {
	case !s.window.isIncident:
		return nil
	case s.faults.areOngoing():
		return []line{s.summary(now, interrupted)}
	}
	return []line{s.summary(now, over)}
}

func (s *tracker) summary(now time.Time, kind status) line {
	c := &s.window
	t, end := s.faults.addOngoing(now, c.tally), now
	if kind == over {
		end = later(c.lastFault, later(s.troubled, c.lastLoss))
	}
	l := line{slog.LevelInfo, "incident summary", []slog.Attr{slog.String("status", string(kind)), duration("lasted", end.Sub(c.began))}}
	if len(t.lost) > 0 {
		l.level = slog.LevelWarn
	}
	costs := t.relayAttrs()
	if s.seesCalls {
		costs = t.callAttrs()
	}
	l.attrs = slices.Concat(l.attrs, t.faultAttrs(), costs)
	return l
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
