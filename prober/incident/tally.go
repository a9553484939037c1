package incident

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"
)

// tally is what has gone wrong in a span of time, what we have done about it, and what has been lost. The zero value is
// empty.
type tally struct {
	ejected             map[string]time.Duration // For how long each member was ejected, by its name.
	suspected, excluded []string
	noQuorum, stalled   time.Duration
	leaderChanges       int

	slow time.Duration
	// briefGaps is the sum of the gaps that were too short to tell an outage from slowness.
	briefGaps time.Duration
	// leaseStall is the longest stall that has cost a lease. It overlaps with stalled, unless the client makes no checks.
	leaseStall time.Duration

	moved         map[Kind]int // For watch streams, it counts their watches.
	repeated      int
	waited        int
	longestWait   time.Duration
	lost          map[loss]int
	writesUnknown int
	failedAt      map[string]int // The failed calls, by their endpoint.
}

// loss is a class of calls, streams or leases that were lost.
type loss struct {
	kind   Kind
	reason Reason
	action Action
}

func withName(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

func (t *tally) addEjection(name string, length time.Duration) {
	if t.ejected == nil {
		t.ejected = make(map[string]time.Duration)
	}
	t.ejected[name] += length
}

func (t *tally) add(e Event) {
	if t.lost == nil {
		t.moved = make(map[Kind]int)
		t.lost = make(map[loss]int)
		t.failedAt = make(map[string]int)
	}
	switch e.Action {
	case Moved:
		if e.Kind == WatchStream {
			t.moved[e.Kind] += e.Watches
		} else {
			t.moved[e.Kind]++
		}
	case Repeated:
		t.repeated++
	case Waited:
		t.waited++
		t.longestWait = max(t.longestWait, e.Took)
	case Failed, Ended:
		t.addLoss(e)
	}
}

func (t *tally) addLoss(e Event) {
	class := loss{e.Kind, e.Reason, e.Action}
	t.lost[class]++
	t.leaseStall = max(t.leaseStall, e.Stall)
	if e.OutcomeUnknown {
		t.writesUnknown++
	}
	if class.isCall() {
		t.failedAt[cmp.Or(e.Endpoint, "no member")]++
	}
}

// correct gives an earlier loss the reason of e, unless that loss belongs to an earlier incident.
func (t *tally) correct(e Event) {
	before := loss{e.Kind, e.Corrects, e.Action}
	if t.lost[before] == 0 {
		return
	}
	t.lost[loss{e.Kind, e.Reason, e.Action}]++
	t.lost[before]--
	if t.lost[before] == 0 {
		delete(t.lost, before)
	}
}

// countLost sums up the losses that match.
func (t *tally) countLost(matches func(loss) bool) (sum int) {
	for l, count := range t.lost {
		if matches(l) {
			sum += count
		}
	}
	return sum
}

// isCall leaves out logins. A client makes most of them by itself, and again and again in an outage.
func (l loss) isCall() bool {
	return slices.Contains([]Kind{Read, Write, Lock, OtherCall}, l.kind)
}

func (l loss) isStream() bool {
	return slices.Contains([]Kind{WatchStream, Watch, KeepAliveStream, ObserveStream, OtherStream}, l.kind)
}

// faultAttrs says what has failed. It leaves out what has not.
func (t *tally) faultAttrs() (attrs []slog.Attr) {
	var ejections []string
	for _, name := range slices.Sorted(maps.Keys(t.ejected)) {
		ejections = append(ejections, fmt.Sprintf("%s for %v", name, rounded(t.ejected[name])))
	}
	onlySuspected := slices.DeleteFunc(slices.Clone(t.suspected), func(name string) bool {
		_, wasEjected := t.ejected[name]
		return wasEjected
	})
	addList := func(key string, items []string) {
		if len(items) > 0 {
			attrs = append(attrs, slog.String(key, strings.Join(items, ", ")))
		}
	}
	addList("ejected", ejections)
	addList("excluded", t.excluded)
	addList("suspected", onlySuspected)
	noQuorum := t.noQuorum
	if t.slow > 0 {
		attrs = append(attrs, duration("slow_for", t.slow))
	} else {
		noQuorum += t.briefGaps
	}
	if noQuorum > 0 {
		attrs = append(attrs, duration("no_quorum_for", noQuorum))
	}
	if t.leaderChanges > 0 {
		attrs = append(attrs, slog.Int("leader_changes", t.leaderChanges))
	}
	if stalled := max(t.stalled, t.leaseStall); stalled > 0 {
		attrs = append(attrs, duration("this_process_stalled_for", stalled))
	}
	return attrs
}

// callAttrs says what we have done with calls and streams, and what that has cost. A zero is a statement too.
func (t *tally) callAttrs() []slog.Attr {
	attrs := []slog.Attr{
		slog.Int("watches_moved", t.moved[WatchStream]), slog.Int("renewals_moved", t.moved[KeepAliveStream]), slog.Int("locks_moved", t.moved[Lock]),
	}
	if observers := t.moved[ObserveStream]; observers > 0 {
		attrs = append(attrs, slog.Int("observers_moved", observers))
	}
	attrs = append(attrs, slog.Int("reads_repeated", t.repeated), slog.Int("calls_waited", t.waited))
	if t.waited > 0 {
		attrs = append(attrs, duration("longest_wait", t.longestWait))
	}
	attrs = append(attrs,
		slog.Int("calls_failed", t.countLost(loss.isCall)), slog.Int("writes_unknown", t.writesUnknown),
		slog.Int("streams_failed", t.countLost(loss.isStream)),
		slog.Int("ended_by_quorumwise", t.countLost(func(l loss) bool { return l.action == Ended })),
		slog.String("lost", t.describeLosses()),
		slog.Int("leases_lost", t.countLost(func(l loss) bool { return l.kind == Lease })))
	if len(t.failedAt) > 0 {
		attrs = append(attrs, slog.String("calls_failed_at", listCounts(t.failedAt, " at ")))
	}
	return attrs
}

// relayAttrs is for a gateway that sees only connections, and so must not claim that no call has failed.
func (t *tally) relayAttrs() []slog.Attr {
	return []slog.Attr{
		slog.Int("connections_closed", t.countLost(func(l loss) bool { return l.kind == Connection })),
		slog.String("lost", "unknown, because calls are not observed"),
	}
}

// describeLosses returns a text such as "2 write (deadline), 1 watch_stream (token)".
func (t *tally) describeLosses() string {
	counts := make(map[string]int)
	for l, count := range t.lost {
		counts[fmt.Sprintf("%s (%s)", l.kind, l.reason)] += count
	}
	return cmp.Or(listCounts(counts, " "), "nothing observed")
}

// listCounts writes each count before its name, with the separator between them.
func listCounts(counts map[string]int, separator string) string {
	var items []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		items = append(items, fmt.Sprint(counts[name], separator, name))
	}
	return strings.Join(items, ", ")
}

// rounded drops the digits that the checks, which are 250 ms apart, cannot support.
func rounded(d time.Duration) time.Duration {
	if d < time.Second {
		return d.Round(time.Millisecond)
	}
	return d.Round(100 * time.Millisecond)
}

func duration(key string, d time.Duration) slog.Attr { return slog.Duration(key, rounded(d)) }
