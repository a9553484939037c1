//go:build acceptance && linux

package programs

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// libraryLeaseTTL is in seconds. It is shorter than a cut, and outlasts an election.
const libraryLeaseTTL = 10

func allLibraries(t *testing.T) []library { return []library{jetcd(t), oldJetcd(t), rust(t)} }

func TestLibrariesConnectAsThePageSays(t *testing.T) {
	for heading, file := range map[string]string{"Java": "testdata/java/Etcd.java", "Rust": "testdata/rust/src/etcd.rs"} {
		code, err := os.ReadFile(file)
		must(t, err)
		if recipe(t, heading) != string(code) {
			t.Errorf("the %s recipe of docs/programs.md differs from %s", heading, file)
		}
	}
}

func TestLibrariesFailOver(t *testing.T) {
	libraries := allLibraries(t)
	t.Parallel()
	for _, lib := range libraries {
		t.Run(lib.name, func(t *testing.T) { compare(t, lib.program(startWorkload)) })
	}
}

// program describes a driver whose workload has one watch.
func (lib library) program(workload func(*driver)) program {
	return program{
		start:         func(in *instance) { workload(startDriver(in, lib)) },
		cluster:       libraryCluster(),
		stream:        "Watch",
		cutLength:     12 * time.Second,
		failoverLimit: fastFailover,
		extra:         []disruption{{name: "leader-crash", inject: func(p *pair) { p.crash(p.target) }, hitsLeader: true, elects: true}},
		// Without a valid token the gateway ends both streams, and the watch may be reopened before the next login.
		loginErrors: []string{"stream must be reopened", "invalid auth token", "invalid auth token"},
	}
}

// Calls and streams fail while the gateway is down, but no lease and no event may be lost.
func TestLibrariesOutlastAGatewayRestart(t *testing.T) {
	// gRPC for Java reconnects after about 1 s and 2.6 s, and jetcd resumes a watch after 0.5 s.
	const limit = 5 * time.Second
	libraries := allLibraries(t)
	t.Parallel()
	s := newLibraryStage(t)
	drivers := s.startDrivers(libraries...)
	for _, d := range drivers {
		startWorkload(d)
	}
	began := time.Now()
	s.restartGateway()
	time.Sleep(limit)
	expectRecovery(drivers, began, limit)
}

// After a restore, etcd neither accepts nor rejects a simple token, and both libraries log in again only after a rejection.
func TestLibrariesOutlastARestore(t *testing.T) {
	libraries := allLibraries(t)
	t.Parallel()
	s := newLibraryStage(t)
	must(t, fault.GivePast(s.setupContext(), s.cluster, pastEntries))
	drivers := s.startDrivers(libraries...)
	for _, d := range drivers {
		startWorkload(d)
		d.stopFeed()
	}

	quorumAt := s.restore()
	for _, d := range drivers {
		d.resumeFeed(reloadInterval)
	}
	time.Sleep(libraryLeaseTTL*time.Second + aftermath)
	for _, d := range drivers {
		d.gaps.Store(0) // The restore has compacted the history, so a watch may have skipped events.
	}
	expectRecovery(drivers, quorumAt, restoreLimit)
}

// expectRecovery requires that no driver behind the gateway has lost anything, or has waited as long as the limit.
func expectRecovery(drivers []*driver, since time.Time, limit time.Duration) {
	ended := time.Now()
	for _, d := range drivers {
		f := d.measure(since, ended)
		d.expect(len(f.losses) == 0 && f.longestWait() < limit, "%v", f)
	}
}

// startWorkload makes a driver read, write, watch and renew a lease.
func startWorkload(d *driver) {
	d.start(keepReading, d.name+"/written")
	d.start(keepWriting, d.name+"/written")
	d.start(keepRenewing, strconv.Itoa(libraryLeaseTTL))
	d.watchFeed()
	for _, a := range []activity{reads, writes, renewals} {
		d.awaitSuccess(a)
	}
}

func (s *stage) crash(m *cluster.Member) {
	m.Etcd().Kill()
	time.Sleep(electionTime)
	s.startAgain(m)
}

func (s *stage) restartGateway() {
	began := time.Now()
	s.gateway.process.Stop(setupTimeout)
	s.Logf("the gateway has stopped in %.2f s", time.Since(began).Seconds())
	s.gateway.start()
}
