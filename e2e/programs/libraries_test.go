//go:build acceptance && linux

package programs

import (
	"errors"
	"fmt"
	"os"
	"slices"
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
	crash := disruption{name: "leader-crash", inject: func(p *pair) { p.crash(p.target) }, hitsLeader: true, elects: true}
	for _, f := range append(slices.Clone(disruptions), crash) {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			repeatInDoubt(t, func(t *testing.T) (doubt error) {
				g := startGroup(newLibraryStage(t), startWorkload, libraries...)
				g.aim(f.hitsLeader)
				results := g.play(f.inject)
				for i := 0; i < len(results); i += 2 {
					direct, behind := results[i], results[i+1]
					t.Logf("%s: %v", g.drivers[i].name, direct)
					t.Logf("%s: %v", g.drivers[i+1].name, behind)
					doubt = errors.Join(doubt, g.judge(f, direct, behind))
				}
				return doubt
			})
		})
	}
}

// Calls and streams fail while the gateway is down, but no lease and no event may be lost.
func TestLibrariesOutlastAGatewayRestart(t *testing.T) {
	// gRPC for Java reconnects after about 1 s and 2.6 s, and jetcd resumes a watch after 0.5 s.
	const limit = 5 * time.Second
	libraries := allLibraries(t)
	t.Parallel()
	g := startGroup(newLibraryStage(t), startWorkload, libraries...)
	for i, f := range g.play(func(p *pair) { p.restartGateway(); time.Sleep(limit) }) {
		g.drivers[i].expect(len(f.losses) == 0 && f.longestWait() < limit, "%v", f)
	}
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
	// The restore compacts the history, so a watch may skip events.
	for i, f := range measureSince(quorumAt, drivers) {
		drivers[i].expect(len(f.losses) == 0 && f.longestWait() < restoreLimit, "%v", f)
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

// group is a pair with drivers in place of its two instances, so that several libraries meet the same fault.
type group struct {
	*pair
	drivers []*driver
}

// startGroup steers the streams of all drivers to the target. The workload has to open one watch.
func startGroup(s *stage, workload func(*driver), libraries ...library) *group {
	limits := program{stream: "Watch", cutLength: 12 * time.Second, failoverLimit: fastFailover}
	// Without a valid token the gateway ends both streams, and the watch may be reopened before the next login.
	limits.loginErrors = []string{"stream must be reopened", "invalid auth token", "invalid auth token"}
	g := &group{pair: &pair{stage: s, program: limits, target: s.leader()}}
	s.letReachOnly(cluster.ClientHost, g.target)
	s.letReachOnly(gatewayHost, g.target)
	g.drivers = s.startDrivers(libraries...)
	for _, d := range g.drivers {
		workload(d)
	}
	s.letReachOnly(cluster.ClientHost, s.cluster.Members()...)
	s.letReachOnly(gatewayHost, s.cluster.Members()...)
	return g
}

// aim returns when the target has its role and all watches, and all drivers work.
func (g *group) aim(leads bool) {
	hasWatches := func() bool { return g.hasStreams(g.target, len(g.drivers)) }
	g.await("one member has all watches and its role", func() bool {
		if !hasWatches() { // A busy machine can make the gateway move them.
			g.letReachOnly(gatewayHost, g.target)
			holdsWithin(g.Context(), patience, hasWatches)
			g.letReachOnly(gatewayHost, g.cluster.Members()...)
		}
		g.gateway.awaitHealthy()
		g.setRole(leads)
		settled := time.Now()
		for _, d := range g.drivers {
			g.await(d.name+" works", func() bool { return d.worksSince(settled) })
		}
		return (g.leader() == g.target) == leads && hasWatches()
	})
}

// play injects a fault, and returns what it has cost each driver.
func (g *group) play(inject func(*pair)) []figures {
	began := time.Now()
	inject(g.pair)
	time.Sleep(aftermath)
	results := measureSince(began, g.drivers)
	for i, d := range g.drivers {
		if n := d.gaps.Load(); n > 0 {
			results[i].losses = append(results[i].losses, fmt.Sprintf("the watch has skipped or repeated events %d times", n))
		}
	}
	return results
}

func measureSince(began time.Time, drivers []*driver) (results []figures) {
	ended := time.Now()
	for _, d := range drivers {
		d.stopFeed()
	}
	for _, d := range drivers {
		f := d.measure(began, ended)
		delete(f.waits, renewals) // They are seconds apart without any fault. An expired lease is among the losses.
		results = append(results, f)
	}
	return results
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
