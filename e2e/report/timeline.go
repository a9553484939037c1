package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

const (
	laneHeight = 13 // pixels
	axisHeight = 22 // pixels
	// leadIn is how long before the fault a timeline begins.
	leadIn = time.Second
	// minVisibleWait is the shortest wait that is drawn. Shorter ones are the workers' normal pace.
	minVisibleWait = 300 * time.Millisecond
	// maxTicks labels fit on the axis on a phone.
	maxTicks = 6
)

// timeline is the drawing of one client in one attempt. Horizontal positions are percentages, so that the
// drawing takes any width while its text keeps its size.
type timeline struct {
	Client     string
	Summary    judge.Summary
	Fault      span
	Leaderless []span
	Lanes      []lane
	Ticks      []span
}

// lane is one worker.
type lane struct {
	Worker                     string
	Y                          int
	Waits, FailedCalls, Losses []span
}

// span is a period on the time axis, or a moment if it has no width.
type span struct {
	X, Width percent
	Label    string
}

type percent float64

func (p percent) String() string { return fmt.Sprintf("%.2f%%", float64(p)) }

func (t timeline) AxisY() int  { return len(t.Lanes)*laneHeight + 2 }
func (t timeline) Height() int { return t.AxisY() + axisHeight }

// timelines returns one timeline per client, or none if the attempt did not run to its end.
func timelines(try scenario.Try) (all []timeline) {
	p := try.Play
	for _, client := range []string{load.Ours, load.Official} {
		if summary, ok := try.Sums[client]; ok {
			all = append(all, timeline{
				Client: client, Summary: summary, Fault: newSpan(p, p.Fault, p.Healed, "fault"),
				Leaderless: leaderlessSpans(p), Lanes: lanes(p, p.Apps[client]), Ticks: ticks(p),
			})
		}
	}
	return all
}

func newSpan(p load.Play, from, to time.Time, label string) span {
	start := p.Fault.Add(-leadIn)
	position := func(t time.Time) percent {
		return percent(100 * min(1, max(0, t.Sub(start).Seconds()/p.Ended.Sub(start).Seconds())))
	}
	return span{X: position(from), Width: position(to) - position(from), Label: label}
}

func leaderlessSpans(p load.Play) (spans []span) {
	for _, period := range judge.Leaderless(p) {
		from, to := period[0], period[1]
		if s := newSpan(p, from, to, fmt.Sprintf("leaderless for %.1f s", to.Sub(from).Seconds())); s.Width > 0 {
			spans = append(spans, s)
		}
	}
	return spans
}

func lanes(p load.Play, app []load.Record) (all []lane) {
	byWorker := map[string]*lane{}
	for _, r := range app {
		if !needsLane(r) {
			continue
		}
		if byWorker[r.Worker] == nil {
			byWorker[r.Worker] = &lane{Worker: r.Worker}
		}
		byWorker[r.Worker].mark(p, r)
	}
	for _, w := range judge.Waits(app, p) {
		if w.For >= minVisibleWait {
			l := byWorker[w.Worker]
			l.Waits = append(l.Waits, newSpan(p, w.From, w.From.Add(w.For), fmt.Sprintf("%s: %s", w.Worker, w)))
		}
	}
	for i, worker := range slices.SortedFunc(maps.Keys(byWorker), compareWorkers) {
		byWorker[worker].Y = i*laneHeight + laneHeight/2 + 1
		all = append(all, *byWorker[worker])
	}
	return all
}

// needsLane leaves out the client's own records, and quiet watches unless they are lost.
func needsLane(r load.Record) bool {
	return r.Worker != "client" && r.What != load.QuietOpened && r.What != load.QuietEvent
}

// mark adds a mark if the record is a failure between the fault and the end of the run.
func (l *lane) mark(p load.Play, r load.Record) {
	switch {
	case r.End.Before(p.Fault) || !r.End.Before(p.Ended):
	case r.Err != "":
		l.FailedCalls = append(l.FailedCalls, newSpan(p, r.End, r.End, r.Worker+" failed: "+r.Err))
	case r.What == load.Lost:
		l.Losses = append(l.Losses, newSpan(p, r.End, r.End, r.Worker+" lost its lease"))
	case r.What == load.QuietEnded:
		l.Losses = append(l.Losses, newSpan(p, r.End, r.End, r.Worker+" lost its watch: "+r.Value))
	}
}

// compareWorkers sorts "own 2" before "own 10".
func compareWorkers(a, b string) int {
	kindA, _, _ := strings.Cut(a, " ")
	kindB, _, _ := strings.Cut(b, " ")
	return cmp.Or(cmp.Compare(kindA, kindB), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// ticks labels the axis with the seconds since the fault.
func ticks(p load.Play) (all []span) {
	length := p.Ended.Sub(p.Fault)
	for d := time.Duration(0); d <= length; d += tickStep(length) {
		all = append(all, newSpan(p, p.Fault.Add(d), p.Fault.Add(d), fmt.Sprintf("%.0f s", d.Seconds())))
	}
	return all
}

func tickStep(length time.Duration) time.Duration {
	for decade := time.Second; ; decade *= 10 {
		for _, step := range []time.Duration{decade, 2 * decade, 5 * decade} {
			if length/step < maxTicks {
				return step
			}
		}
	}
}
