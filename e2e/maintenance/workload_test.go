//go:build acceptance && linux

package maintenance

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// role names one application of a workload.
type role string

// The writers make 50 Puts a second each, with a deadline of 1 s. The services read, write, watch, and keep leases and locks.
const (
	directWriter   role = "direct writer"
	libraryWriter  role = "library writer"
	gatewayWriter  role = "gateway writer"
	libraryService role = "library service"
	gatewayService role = "gateway service"
)

var (
	writers   = []role{directWriter, libraryWriter, gatewayWriter}
	protected = []role{libraryWriter, gatewayWriter, libraryService, gatewayService}
	everyone  = append([]role{directWriter}, protected...)
)

func (s *site) loadConfig(r role) load.Config {
	cfg := load.Config{Client: load.Official, Prefix: "/" + string(r) + "/", Certs: s.certs, Auth: s.setup == secure}
	if slices.Contains(writers, r) {
		cfg.Writers = 5
	}
	switch r {
	case gatewayWriter, gatewayService:
		cfg.Gateway, cfg.GRPC = s.gateway, true
	case libraryWriter, libraryService:
		cfg.Client = load.Ours
	}
	if r == gatewayWriter {
		cfg.Prefix = load.BeatPrefix // The services watch these writes.
	}
	return cfg
}

// outcome is how an application has fared during an action.
type outcome struct {
	records        []load.Record
	calls          int
	losses         []load.Record // The failed calls, the ended watches and the lost leases.
	longestCall    time.Duration
	longestSilence time.Duration // The longest time without an event in one of the watches.
}

type outcomes map[role]outcome

// underLoad performs an action while applications run in the network namespace of the host app, and logs their outcomes.
func (s *site) underLoad(name string, roles []role, action func()) outcomes {
	s.t.Helper()
	apps := map[role]*load.App{}
	for _, r := range roles {
		apps[r] = s.startApplication(r)
	}
	time.Sleep(time.Second)
	began := time.Now()
	action()
	ended := time.Now()
	all := outcomes{}
	for _, r := range roles {
		records, err := apps[r].Stop()
		must(s.t, err)
		o := outcomeOf(records, began, ended)
		s.t.Logf("%s: the %s lost %d in %d calls; longest call %v, longest silence of a watch %v",
			name, r, len(o.losses), o.calls, o.longestCall.Round(time.Millisecond), o.longestSilence.Round(time.Millisecond))
		if o.calls == 0 {
			s.t.Errorf("the %s has made no call", r)
		}
		all[r] = o
	}
	return all
}

// startApplication returns after the application's first write.
func (s *site) startApplication(r role) *load.App {
	var members []*cluster.Member
	for _, m := range s.members {
		members = append(members, &cluster.Member{Name: m.name})
	}
	app, err := load.Start(s.network, s.app.name, members, s.loadConfig(r), filepath.Join(s.t.TempDir(), "log"))
	must(s.t, err)
	s.t.Cleanup(app.Kill)
	await(s.t, func() error {
		if !slices.ContainsFunc(app.Records(), func(r load.Record) bool { return r.What == load.Put && r.Err == "" }) {
			return errors.New("the " + string(r) + " does not write: " + app.Output())
		}
		return nil
	})
	return app
}

func outcomeOf(records []load.Record, began, ended time.Time) (o outcome) {
	o.records = records
	lastEvent := map[string]time.Time{} // The key is the worker.
	for _, r := range records {
		if r.Begin.After(ended) {
			continue
		}
		previous, isWatching := lastEvent[r.Worker]
		if r.What == load.Event {
			lastEvent[r.Worker] = r.End
		}
		if r.End.Before(began) {
			continue
		}
		if isWatching {
			o.longestSilence = max(o.longestSilence, r.End.Sub(previous))
		}
		if r.Err != "" || r.What == load.Lost || r.What == load.QuietEnded {
			o.losses = append(o.losses, r)
		}
		if r.What == load.Get || r.What == load.Put || r.What == load.Txn {
			o.calls++
			o.longestCall = max(o.longestCall, r.End.Sub(r.Begin))
		}
	}
	for _, last := range lastEvent {
		o.longestSilence = max(o.longestSilence, ended.Sub(last))
	}
	return o
}

// maxSilence is several times what a failover takes, and well below the length of the tests' partitions.
const maxSilence = 2 * time.Second

// expectNoLoss requires that no application of ours has lost a call, a watch or a lease.
func (all outcomes) expectNoLoss(t *testing.T) {
	t.Helper()
	for _, r := range protected {
		for _, loss := range all[r].losses {
			t.Errorf("the %s: %s of %s at %s, after %v: %s", r, loss.What, loss.Worker, loss.Begin.Format(time.StampMilli), loss.End.Sub(loss.Begin), loss.Err+loss.Value)
		}
		if silence := all[r].longestSilence; silence > maxSilence {
			t.Errorf("a watch of the %s was silent for %v, want at most %v", r, silence, maxSilence)
		}
	}
}
