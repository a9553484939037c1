package apprun

import (
	"cmp"
	_ "embed"
	"html/template"
	"io"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/pagestyle"
	"github.com/quorumwise/quorumwise/e2e/report"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

//go:embed page.html
var pageSource string

// pageTemplate escapes every value, so that the application's output stays text.
var pageTemplate = template.Must(template.New("").Funcs(template.FuncMap{"style": pagestyle.CSS}).Parse(pageSource))

type page struct {
	report.Run
	Scenario scenario.Scenario
	Status   scenario.Status
	Reason   string
	Downtime string
	Length   time.Duration // of the time axis
	Lanes    []lane
	Entries  []entry
	Omitted  int
}

// lane is one line of the chart.
type lane struct {
	Name string
	Bars []bar
}

// bar is a period, measured from the start of the timeline.
type bar struct {
	From, For time.Duration
	Class     barClass
	Label     string
}

// barClass is the CSS class that colours a bar.
type barClass string

const (
	faultBar      barClass = "fault"
	leaderlessBar barClass = "leaderless"
	passedBar     barClass = "passed"
	failedBar     barClass = "failed"
)

func (r *run) writePage(w io.Writer, status scenario.Status, reason string) error {
	p := page{Run: r.Description, Scenario: r.Scenario, Status: status, Reason: reason}
	p.Entries, p.Omitted = r.timeline.entries()
	if r.outcome.downtime.checks > 0 {
		p.Downtime = r.outcome.downtime.String()
	}
	if !r.outcome.faultAt.IsZero() {
		p.Length, p.Lanes = r.outcome.endAt.Sub(r.timeline.start), r.lanes()
	}
	return pageTemplate.Execute(w, p)
}

func (r *run) lanes() []lane {
	o, start := r.outcome, r.timeline.start
	fault := bar{o.faultAt.Sub(start), cmp.Or(o.healedAt, o.endAt).Sub(o.faultAt), faultBar, r.Scenario.Name}
	var leaderless []bar
	for _, period := range o.leaderless {
		leaderless = append(leaderless, bar{period[0].Sub(start), period[1].Sub(period[0]), leaderlessBar, "no member answered"})
	}
	all := []lane{{"fault", []bar{fault}}, {"leaderless", leaderless}}
	for _, c := range r.checkers {
		all = append(all, lane{string(c.source), checkBars(c.results, start)})
	}
	return all
}

// checkBars returns one bar for each series of checks with the same result.
func checkBars(results []checkResult, start time.Time) (bars []bar) {
	for i, r := range results {
		if i == 0 || r.passed != results[i-1].passed {
			class := failedBar
			if r.passed {
				class = passedBar
			}
			bars = append(bars, bar{From: r.start.Sub(start), Class: class, Label: r.String()})
		}
		last := &bars[len(bars)-1]
		last.For = r.end.Add(pollInterval).Sub(start) - last.From
	}
	return bars
}
