package apprun

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func second(n int64) time.Time { return time.Unix(1000+n, 0) }

func TestVerdict(t *testing.T) {
	crash := errors.New("exit status 7")
	down := func(d time.Duration) downtime { return downtime{total: judge.Wait{For: d}} }
	for name, c := range map[string]struct {
		outcome outcome
		want    scenario.Status
	}{
		"still running":            {outcome{faultAt: second(0)}, scenario.Passed},
		"succeeded":                {outcome{faultAt: second(0), exited: true}, scenario.Passed},
		"failed":                   {outcome{faultAt: second(0), exited: true, exitErr: crash}, scenario.Failed},
		"failed before the fault":  {outcome{exited: true, exitErr: crash}, scenario.Failed},
		"ended before the fault":   {outcome{exited: true}, scenario.Inconclusive},
		"another member was hit":   {outcome{faultAt: second(0), missed: "m2"}, scenario.Inconclusive},
		"the invariant failed":     {outcome{faultAt: second(0), missed: "m2", violation: &checkResult{}}, scenario.Failed},
		"downtime at the limit":    {outcome{faultAt: second(0), downtime: down(time.Second)}, scenario.Passed},
		"downtime above the limit": {outcome{faultAt: second(0), downtime: down(time.Second + 1)}, scenario.Failed},
	} {
		if got, reason := c.outcome.verdict(time.Second, false); got != c.want {
			t.Errorf("%s: %s (%s), want %s", name, got, reason, c.want)
		}
	}
}

func TestLimitOrStrictRequiresRecovery(t *testing.T) {
	for _, c := range []struct {
		limit  time.Duration
		strict bool
		want   scenario.Status
	}{{0, false, scenario.Passed}, {time.Hour, false, scenario.Failed}, {0, true, scenario.Failed}} {
		for _, exited := range []bool{false, true} {
			o := outcome{faultAt: second(0), exited: exited, downtime: downtime{downAtEnd: true}}
			if got, reason := o.verdict(c.limit, c.strict); got != c.want {
				t.Errorf("%+v, exited %t: %s (%s)", c, exited, got, reason)
			}
		}
	}
}

func TestLastCheckCountsInARunWithoutAFault(t *testing.T) {
	pass, fail := checkResult{passed: true}, checkResult{}
	for name, c := range map[string]struct {
		config  Config
		results []checkResult
		want    scenario.Status
	}{
		"with a limit":           {Config{MaxDowntime: time.Hour}, []checkResult{pass, fail}, scenario.Failed},
		"strict":                 {Config{Strict: true}, []checkResult{pass, fail}, scenario.Failed},
		"with neither":           {Config{}, []checkResult{pass, fail}, scenario.Inconclusive},
		"failed during start-up": {Config{MaxDowntime: time.Nanosecond}, []checkResult{fail, pass}, scenario.Inconclusive},
		"no check has finished":  {Config{MaxDowntime: time.Hour}, nil, scenario.Inconclusive},
	} {
		for _, o := range []outcome{{missed: "no member is used"}, {exited: true}} {
			c.config.Out = io.Discard
			r := run{Config: c.config, outcome: o, checkers: []*checker{{source: fromCheck, results: c.results}}}
			if got, reason := r.conclude(); got != c.want {
				t.Errorf("%s, exited %t: %s (%s), want %s", name, o.exited, got, reason, c.want)
			}
		}
	}
}

func TestInvariantCountsFromItsFirstPass(t *testing.T) {
	results := []checkResult{{}, {}, {passed: true}, {message: "2 primaries"}, {passed: true}}
	if got := firstViolation(results[:3]); got != nil {
		t.Errorf("start-up counts as a violation: %v", got)
	}
	if got := firstViolation(results); got != &results[3] {
		t.Errorf("got %v, want %v", got, results[3])
	}
}

func TestPageShowsTheEndOfTheOutputAsText(t *testing.T) {
	const markup = "<script>"
	r := &run{timeline: newTimeline(io.Discard), outcome: outcome{faultAt: second(0)}}
	r.checkers = []*checker{{results: []checkResult{{message: markup}}}}
	r.timeline.eventf("an early event")
	io.WriteString(r.timeline.writer(fromStdout), strings.Repeat("line\n", maxKeptLines+1)+markup+"\n")
	var page strings.Builder
	if err := r.writePage(&page, scenario.Failed, markup); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{markup: 0, "&lt;script&gt;": 3, "an early event": 1, "The first 2 lines": 1} {
		if got := strings.Count(page.String(), text); got != want {
			t.Errorf("the page has %q %d times, want %d", text, got, want)
		}
	}
}

func TestDowntimeCountsOutagesFromTheFaultOn(t *testing.T) {
	got := measureDowntime([]checkResult{
		{second(-5), second(-4), false, ""}, // The application is starting.
		{second(-2), second(-1), true, ""},
		{second(0), second(1), false, ""},
		{second(1), second(2), false, ""},
		{second(2), second(3), true, ""},
		{second(8), second(9), false, ""},
	}, second(0), second(10), [][2]time.Time{{second(-1), second(2)}, {second(5), second(6)}})
	want := "downtime: 5.0 s (2.0 s leaderless), longest outage 3.0 s, still down at the end\nchecks: 3 of 4 failed, slowest pass 1.0 s"
	if got.String() != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestUsageCountsOpenStreamsAndApplicationCalls(t *testing.T) {
	got := parseUsage(`
grpc_server_started_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 3
grpc_server_handled_total{grpc_code="Canceled",grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 2
grpc_server_started_total{grpc_method="Watch",grpc_service="grpc.health.v1.Health",grpc_type="server_stream"} 9
grpc_server_started_total{grpc_method="Status",grpc_service="etcdserverpb.Maintenance",grpc_type="unary"} 9
grpc_server_started_total{grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1e+06
grpc_server_handled_total{grpc_code="OK",grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1e+06
grpc_server_started_total{grpc_method="Lock",grpc_service="v3lockpb.Lock",grpc_type="unary"} 2
`)
	if want := (usage{streams: 1, calls: 1_000_002, reads: 1_000_000}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestGatewayChecksAreNoUse(t *testing.T) {
	all := []usage{{calls: 50, reads: 50}, {calls: 41, reads: 41}, {calls: 41, reads: 40}}
	discountRelayChecks(all)
	if got := []int{all[0].calls, all[1].calls, all[2].calls}; !slices.Equal(got, []int{6, 0, 1}) {
		t.Errorf("calls = %v, want the surplus reads of the first member and the write of the last", got)
	}
}

func TestReadsThatNoClientOfTheGatewayHasMadeAreNoUse(t *testing.T) {
	all := []usage{{calls: 20, reads: 20}, {calls: 9, reads: 4}, {calls: 1, reads: 1}}
	discountExcessReads(all, 2)
	if got := []int{all[0].calls, all[1].calls, all[2].calls}; !slices.Equal(got, []int{2, 7, 1}) {
		t.Errorf("calls = %v, want at most two reads at each member, and the five writes of the second", got)
	}
}

func TestOutputIsSplitIntoBoundedLines(t *testing.T) {
	var got []string
	w := &lineWriter{emit: func(line string) { got = append(got, line) }}
	long := strings.Repeat("x", maxLine)
	for _, chunk := range []string{"o", "ne\r\n\ntwo\n", long, "rest"} {
		io.WriteString(w, chunk)
	}
	w.flush()
	if want := []string{"one", "", "two", long, "rest"}; !slices.Equal(got, want) {
		t.Errorf("got %.10q, want %.10q", got, want)
	}
}
