package logged

import (
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestLogThatContradictsTheRecordsIsFound(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2000, 1, 1, 0, 0, second, 0, time.UTC) }
	put := func(second int, err string) load.Record {
		return load.Record{Worker: "put 0", What: load.Put, Begin: at(second), End: at(second), Err: err}
	}
	full := rpctypes.ErrNoSpace.Error()
	for finding, tc := range map[string]struct {
		records      []load.Record
		right, wrong string // Each is logged at second 10.
	}{
		"lost leases": {[]load.Record{{What: load.Lost, Value: "1"}},
			`msg="incident summary" leases_lost=1`, `msg="incident summary" leases_lost=0`},
		"an alarm has refused": {[]load.Record{put(5, full)},
			`msg="incident summary" calls_failed=1`, `msg="incident summary" calls_failed=0`},
		"go on failing": {[]load.Record{put(5, full), put(15, full)},
			`msg="incident summary" status=interrupted calls_failed=2`, `msg="incident summary" status=over calls_failed=2`},
		"have succeeded during": {[]load.Record{put(8, "")},
			`msg="an outage has ended" for=4s ended_ago=3s`, `msg="an outage has ended" for=4s`},
	} {
		truth := Truth{Play: load.Play{Apps: map[string][]load.Record{load.Ours: tc.records}}}
		truth.Incidents = []verdict.Incident{{Kind: draw.FullDatabase, Period: habit.Period{From: at(0), To: at(20)}}}
		check := func(line string) []string { return Parse("time=2000-01-01T00:00:10Z " + line).Check(truth) }
		if got := check(tc.right); len(got) > 0 {
			t.Errorf("%s: got %q, want nothing", tc.right, got)
		}
		if got := check(tc.wrong); len(got) != 1 || !strings.Contains(got[0], finding) {
			t.Errorf("%s: got %q, want %q", tc.wrong, got, finding)
		}
	}
}
