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
	// leadOut is how long after the last sign of a fault the failure of a call can be put down to that fault.
	leadOut = time.Second
	// leaseAftermath is how long after trouble the incidental end of a lease is put down to that, and not to its owner.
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
	// uncounted has the outages that have ended, until the [Log] has added them to the metric.
	uncounted []gap
}

// window is an incident, or else the recent past, which becomes part of one that begins now.
type window struct {
	began      time.Time // When its earliest call or fault began. It is zero while nothing has happened.
	opened     time.Time // When that was first reported.
	isIncident bool
	tally      tally
	recovery   recovery

	slowCallFailed bool          // A call has failed that trouble could explain, if some shows.
	leaderChange   *leaderChange // It has not been logged yet.
	lastLoss       time.Time     // That of a serious event counts too.
	lastFault      time.Time     // When an ejection, an exclusion or a lapse was last seen to last.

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
	if v.Lost.IsZero() {
		c.recovery.lease = time.Time{} // With shims, no check has to succeed for the view to show a quorum.
	}
	found := s.faults.observe(now, v, &c.tally)
	if found.trouble || found.leader != nil {
		c.include(now.Add(-v.Stall))
	}
	if s.faults.quorum.isLapsing() {
		c.include(s.faults.quorum.lapse.began)
	}
	return s.apply(now, found)
}

// needsSuccesses reports whether [tracker.noteSuccess] also needs the successes that are fast.
func (s *tracker) needsSuccesses(now time.Time) bool {
	q := &s.faults.quorum
	return q.lapse != nil || q.slowness.series.isOpen(now) || s.window.recovery.awaitsSuccess(now)
}

// noteSuccess takes in a call or check that has succeeded.
func (s *tracker) noteSuccess(now time.Time, success Success) []line {
	s.window.recovery.onSuccess(now, success)
	var found changes
	if success.NeededQuorum {
		s.faults.quorum.onSuccess(now, success, &found)
	}
	return s.apply(now, found)
}

// apply adds what was found to the window.
func (s *tracker) apply(now time.Time, found changes) (lines []line) {
	c := &s.window
	if found.trouble {
		s.troubled = now
		c.include(now)
	}
	if found.leader != nil {
		c.leaderChange = found.leader
	}
	if found.serious || found.trouble && c.slowCallFailed {
		c.isIncident = true
	}
	if found.serious {
		c.reportBy(now.Add(ongoingAfter))
	}
	c.tally.slow += found.slow
	c.tally.briefGaps += found.briefGaps
	s.uncounted = append(s.uncounted, found.outages...)
	for _, outage := range found.outages {
		c.tally.noQuorum += outage.length(now)
		lines = append(lines, c.limitFaultLine(outage.outageLine(now)))
	}
	if !found.slowSince.IsZero() {
		c.include(found.slowSince)
		lines = append(lines, c.limitFaultLine(slownessLine(s.faults.leader.description)))
	}
	return append(lines, s.takeLeaderLine()...)
}

// note takes in an event.
func (s *tracker) note(now time.Time, e Event) (lines []line) {
	if e.Corrects != "" {
		s.window.tally.correct(e)
		return nil
	}
	began := now.Add(-max(e.Took, e.Stall))
	metTrouble := s.faults.areMissingChecks || !began.After(s.troubled)
	if e.Weight == Routine || !metTrouble && s.isOrdinary(now, e) {
		return nil
	}
	c := s.currentWindow(now)
	c.include(began)
	c.tally.add(e)
	if e.isLoss() && e.Took >= minDelay {
		c.slowCallFailed = true
	}
	// A client that keeps cancelling calls, or reopening a refused stream, must not keep the incident open.
	mayBeFromFault := e.Weight == Serious || metTrouble || s.faults.areOngoing()
	if e.isLoss() && mayBeFromFault {
		c.lastLoss = now
		c.reportBy(now.Add(ongoingAfterLoss))
	}
	if e.Weight == Serious {
		c.lastLoss = now
		c.recovery.onLoss(now, e, metTrouble)
		if metTrouble && s.hasOutlastedFaults(now, e) {
			c.recovery.awaitNextTimeout(now, e)
		}
	}
	c.isIncident = c.isIncident || e.Weight == Serious || metTrouble && c.slowCallFailed
	return append(s.takeLeaderLine(), c.takeEventLine(e)...)
}

// hasOutlastedFaults reports whether a call that met trouble has gone on waiting after the checks had recovered. It may
// have been on a dead connection that is not replaced yet, so the caller's next attempt can fail too. That is not so for a
// call that quorumwise has ended, because its cause is known.
func (s *tracker) hasOutlastedFaults(now time.Time, e Event) bool {
	if e.Action != Failed || s.faults.areMissingChecks || s.faults.areOngoing() {
		return false
	}
	return now.Sub(later(s.troubled, s.window.lastFault)) > leadOut
}

// isOrdinary reports whether an event is what a healthy cluster has all the time: a call that is slow because it is large,
// one that its caller cancels at once, or the renewal of a lease that may never have existed.
func (s *tracker) isOrdinary(now time.Time, e Event) bool {
	switch {
	case e.Action == Waited:
		return true
	case e.Weight == Serious:
		return false
	case e.Kind == Lease:
		return now.Sub(s.troubled) > leaseAftermath
	}
	return e.Action == Failed && e.Took > 0 && e.Took < minDelay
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
	if change == nil || !c.isIncident || s.faults.quorum.lapse != nil {
		return nil
	}
	c.leaderChange = nil
	return []line{c.limitFaultLine(s.faults.leaderLine(*change))}
}

// limitFaultLine lowers a line to the debug level if the incident has had enough of them. The summary still has its figures.
func (c *window) limitFaultLine(l line) line {
	c.faultLines++
	if c.faultLines > maxFaultLines {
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
	attrs := append(e.attrs(), slog.String("remedy", e.Remedy))
	if e.Endpoint != "" {
		attrs = append(attrs, slog.String("endpoint", e.Endpoint))
	}
	return []line{{slog.LevelWarn, lossExplained, e.Detail, attrs}}
}

// nextSummary returns when a summary is due and with which status, or the zero time.
func (s *tracker) nextSummary(now time.Time) (time.Time, status) {
	c := &s.window
	if !c.isIncident {
		return time.Time{}, ""
	}
	due, kind := s.settledAt(), over
	isReportFirst := !c.reportAt.IsZero() && later(c.reportAt, now).Before(due)
	if s.faults.areOngoing() || c.recovery.isUnderAlarm() || isReportFirst {
		due, kind = c.reportAt, ongoing
	}
	if missing := 1 - s.summaries.TokensAt(now); missing > 0 && !due.IsZero() {
		due = later(due, now.Add(time.Duration(missing*float64(summaryInterval))+time.Millisecond))
	}
	return due, kind
}

// lastSign returns when something last went wrong.
func (s *tracker) lastSign() time.Time {
	return later(s.troubled, later(s.window.lastFault, s.window.lastLoss))
}

// settledAt returns when the incident ends, unless a fault is ongoing or something else happens.
func (s *tracker) settledAt() time.Time {
	q := &s.faults.quorum
	times := []time.Time{s.lastSign().Add(settleTime), s.window.recovery.completeAt(), q.slowness.endsAt(), q.decisionAt()}
	return slices.MaxFunc(times, time.Time.Compare)
}

// advance returns the lines that have become due.
func (s *tracker) advance(now time.Time) []line {
	var found changes
	if !now.Before(s.faults.quorum.decisionAt()) {
		s.faults.quorum.decide(&found)
	}
	lines := s.apply(now, found)
	return append(lines, s.takeSummary(now)...)
}

// takeSummary returns the summary if one is due.
func (s *tracker) takeSummary(now time.Time) []line {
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
	if !s.window.isIncident {
		return nil
	}
	var found changes
	s.faults.quorum.decide(&found)
	lines := s.apply(now, found)
	if s.faults.areOngoing() || s.window.recovery.awaitsSuccess(now) || s.faults.quorum.slowness.lasts(now) {
		return append(lines, s.summary(now, interrupted))
	}
	return append(lines, s.summary(now, over))
}

func (s *tracker) summary(now time.Time, kind status) line {
	c := &s.window
	t, end := s.faults.addOngoing(now, c.tally), now
	if kind == over {
		end = s.lastSign()
	}
	l := line{slog.LevelInfo, incidentSummary, "incident summary", []slog.Attr{slog.String("status", string(kind)), duration("lasted", end.Sub(c.began))}}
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
