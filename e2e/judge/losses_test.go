package judge

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestNeverWorse(t *testing.T) {
	type records = []load.Record
	var (
		read   = load.Record{What: load.Get, Err: "timeout"}
		write  = load.Record{What: load.Put, Err: "timeout"}
		watch  = load.Record{What: load.Event, Err: "no leader"}
		lease  = load.Record{What: load.Lost}
		opened = load.Record{What: load.QuietOpened}
		ended  = load.Record{What: load.QuietEnded, Value: "compacted"}
	)
	for name, c := range map[string]struct {
		ours, official records
		want           string
	}{
		"nothing is lost":            {ours: records{{What: load.Put}, opened, {What: load.QuietEvent}}},
		"only our write fails":       {ours: records{write}, official: records{watch, lease}, want: "failed writes: 1, official client 0"},
		"only our lock fails":        {ours: records{{What: load.Locked, Err: "timeout"}}, want: "failed locks: 1"},
		"both fail a call":           {ours: records{write}, official: records{read}},
		"only our watch ends":        {ours: records{watch}, official: records{read}, want: "lost watches: 1"},
		"only our lease is lost":     {ours: records{lease}, official: records{read}, want: "lost leases: 1"},
		"both lose watch and lease":  {ours: records{watch, lease}, official: records{watch, lease}},
		"a quiet watch stays silent": {ours: records{opened}, want: "never delivered"},
		"both lose a quiet watch":    {ours: records{opened, ended}, official: records{opened, ended}, want: "compacted"},
	} {
		p := load.Play{Ended: time.Now(), Apps: map[string]records{load.Ours: c.ours, load.Official: c.official}}
		got := strings.Join(NeverWorse(p), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestQuietWatchDeliversOnlyTheFinalWrite(t *testing.T) {
	p := load.Play{History: []load.Change{{Rev: 2, Key: load.QuietKey}, {Rev: 9, Key: load.QuietKey}}}
	for want, revisions := range map[string][]int64{"": {9}, "twice": {9, 9}, "empty response": {0, 9}, "revision 2, want 9": {2, 9}} {
		var app []load.Record
		for _, rev := range revisions {
			app = append(app, load.Record{What: load.QuietEvent, Rev: rev})
		}
		if got := strings.Join(Safety(app, p), "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("revisions %v: got %q, want %q", revisions, got, want)
		}
	}
}
