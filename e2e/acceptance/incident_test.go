//go:build acceptance

package acceptance

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/logged"
)

// These tests read the default log after an incident, and compare it with the fault and with what the application has seen.

const (
	maxLinesPerIncident = 10
	answersPings        = "it answers pings, but shows no quorum"
	ignoresPings        = "it does not answer pings either"
)

// incident is a fault, and what the log has to say about it.
type incident struct {
	name            string
	electionTimeout time.Duration
	// happen returns when the fault is over. It returns the check of the log.
	happen func(*testing.T, *incidentApp) func(logged.Log)
	// writesNeverPause has a write in flight when the fault begins.
	writesNeverPause bool
	// isForCalls is set for an incident that the TCP relay does not see.
	isForCalls bool
}

var incidents = []incident{
	{name: "healthy", happen: func(t *testing.T, a *incidentApp) func(logged.Log) {
		time.Sleep(30 * time.Second)
		asFollower(t, a.cluster, leaderOf(t, a.cluster).ID())
		return func(log logged.Log) { expectCount(t, "lines", len(log), 0) }
	}},
	{name: "follower cut", happen: lossOfAFollower(fault.Cut.Inject, answersPings)},
	{name: "follower frozen", happen: lossOfAFollower(fault.Frozen.Inject, ignoresPings)},
	{name: "follower unreachable", happen: lossOfAFollower(fault.OnLinks(fault.Clients, cluster.Fault{Drop: true}), ignoresPings)},
	{name: "network lost", happen: lossOfTheNetwork},
	{name: "leader stalls", happen: stallOfTheLeader, electionTimeout: 5 * time.Second},
	{name: "leader cut", happen: partitionOfTheLeader, writesNeverPause: true},
	{name: "token expired", happen: partitionWithAnExpiredToken, isForCalls: true},
	{name: "restore", happen: restoreFromASnapshot, isForCalls: true},
}

func TestIncidentExplainsItself(t *testing.T) {
	t.Parallel()
	for _, each := range incidents {
		for _, setup := range []struct {
			entry incidentEntry
			shims int
		}{{throughGateway, 0}, {throughLibrary, 3}, {throughGateway, 3}, {throughLibrary, 0}, {throughRelay, 0}} {
			isExtra := setup.entry != throughRelay && (setup.entry == throughGateway) == (setup.shims > 0)
			if each.isForCalls && setup.entry == throughRelay || isExtra && testing.Short() {
				continue
			}
			t.Run(fmt.Sprintf("%s,%s,%d shims", each.name, setup.entry, setup.shims), func(t *testing.T) {
				simulate(t, func(t *testing.T) { each.play(t, setup.entry, setup.shims) })
			})
		}
	}
}

func (i incident) play(t *testing.T, entry incidentEntry, shims int) {
	cfg := cluster.Config{Auth: true, Shims: shims, ElectionTimeout: i.electionTimeout, EtcdFlags: []string{"--bcrypt-cost=4", "--auth-token-ttl=20"}}
	a := startIncidentApp(t, start(t, cfg), entry, slog.LevelInfo)
	pause := 200 * time.Millisecond
	if i.writesNeverPause {
		pause = 5 * time.Millisecond
	}
	stop := a.work(pause)
	check := i.happen(t, a)
	time.Sleep(10 * time.Second)
	stop()

	log := a.log()
	t.Logf("%s, and the log is:\n%s", a.describeLosses(), a.output())
	expectOneIncident(t, log)
	if check(log); entry != throughRelay && !i.isForCalls {
		expectCount(t, "failed calls", log.Total("calls_failed"), int(a.failedCalls.Load()))
		expectCount(t, "failed streams", log.Total("streams_failed"), 0)
	}
}

// expectOneIncident checks the number of lines, and the attributes that queries rely on.
func expectOneIncident(t *testing.T, log logged.Log) {
	t.Helper()
	if len(log) > maxLinesPerIncident {
		t.Errorf("the incident takes %d lines, want at most %d", len(log), maxLinesPerIncident)
	}
	for _, l := range log {
		if id := l.Attrs["incident"]; l.Attrs["event"] == "" || id == "" || id != log[0].Attrs["incident"] {
			t.Errorf("want an event, and the incident of the first line: %s", l.Text)
		}
	}
}

func expectCount(t *testing.T, what string, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("the log has %d %s, want %d", got, what, want)
	}
}

// onlyLine returns the one line with the message, or the last summary.
func onlyLine(t *testing.T, log logged.Log, message string) logged.Line {
	t.Helper()
	lines := log.With(message)
	if len(lines) == 0 || len(lines) > 1 && lines[len(lines)-2].Attrs["status"] != "ongoing" {
		t.Fatalf("the log has %q %d times, want once", message, len(lines))
	}
	return lines[len(lines)-1]
}

func expectAttr(t *testing.T, l logged.Line, key string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(l.Attrs[key], part) {
			t.Errorf("%s lacks %q: %s", key, part, l.Text)
		}
	}
}

// expectAbout allows for the time between two checks at either end.
func expectAbout(t *testing.T, l logged.Line, key string, least, most time.Duration) {
	t.Helper()
	if got := l.Duration(key); got < least-500*time.Millisecond || got > most+time.Second {
		t.Errorf("%s is %v, want about %v to %v: %s", key, got, least, most, l.Text)
	}
}

func lossOfAFollower(inject fault.Injector, reason string) func(*testing.T, *incidentApp) func(logged.Log) {
	return func(t *testing.T, a *incidentApp) func(logged.Log) {
		const length = 8 * time.Second
		follower := followersOf(t, a.cluster)[0]
		heal, err := inject(a.cluster, follower)
		must(t, err)
		began := time.Now()
		expectReason(t, a, reason)
		time.Sleep(length - time.Since(began))
		must(t, heal())
		return func(log logged.Log) {
			ejection, summary := onlyLine(t, log, logged.Ejection), onlyLine(t, log, logged.Summary)
			expectAttr(t, ejection, "endpoint", addressOf(follower))
			expectAttr(t, ejection, "reason", reason)
			expectAttr(t, summary, "ejected", addressOf(follower)+" for ")
			expectAbout(t, summary, "lasted", length, length+3*time.Second) // The member also has to reconnect.
			if _, seesCalls := summary.Attrs["watches_moved"]; seesCalls {
				expectAttr(t, summary, "lost", "nothing")
				expectMoves(t, log)
			}
		}
	}
}

// expectReason looks early and often. From 0.8 s after a partition, a follower can say by itself that it has no leader, and
// that becomes the reason.
func expectReason(t *testing.T, a *incidentApp, reason string) {
	t.Helper()
	for deadline := time.Now().Add(900 * time.Millisecond); !strings.Contains(a.reasons(), reason); time.Sleep(50 * time.Millisecond) {
		if !time.Now().Before(deadline) {
			t.Errorf("the health report lacks %q: %s", reason, a.reasons())
			return
		}
	}
}

// expectMoves is for the loss of a follower. It has a third of the watch streams and waiting locks, and no keepalive stream.
func expectMoves(t *testing.T, log logged.Log) {
	t.Helper()
	expectCount(t, "moved watches", log.Total("watches_moved"), watchesPerStream)
	expectCount(t, "moved locks", log.Total("locks_moved"), 1)
	expectCount(t, "moved keepalive streams", log.Total("renewals_moved"), 0)
}

func lossOfTheNetwork(t *testing.T, a *incidentApp) func(logged.Log) {
	const length = 4 * time.Second
	for _, f := range []cluster.Fault{{Drop: true}, {}} {
		for _, m := range a.cluster.Members() {
			must(t, a.cluster.SetClientFault(m, f))
		}
		time.Sleep(length)
	}
	return func(log logged.Log) {
		outage := onlyLine(t, log, logged.Outage)
		expectAbout(t, outage, "for", length, length)
		expectAttr(t, outage, "answered_pings", "none")
		expectWaits(t, log)
	}
}

func expectWaits(t *testing.T, log logged.Log) {
	t.Helper()
	expectCount(t, "new leaders", len(log.With(logged.NewLeader)), 0)
	if summary := onlyLine(t, log, logged.Summary); summary.Attrs["calls_waited"] == "0" && summary.Attrs["calls_failed"] == "0" {
		t.Errorf("no call has waited or failed: %s", summary.Text)
	}
}

func stallOfTheLeader(t *testing.T, a *incidentApp) func(logged.Log) {
	const length = 3500 * time.Millisecond
	leader, followers := leaderOf(t, a.cluster), followersOf(t, a.cluster)
	must(t, fault.Frozen.InjectFor(t.Context(), a.cluster, leader, length))
	return func(log logged.Log) {
		outage := onlyLine(t, log, logged.Outage)
		expectAbout(t, outage, "for", length, length)
		expectAttr(t, outage, "answered_pings", addressOf(followers[0]), addressOf(followers[1]))
		expectAttr(t, outage, "silent", addressOf(leader))
		expectAttr(t, outage, "leader_before", addressOf(leader))
		expectWaits(t, log)
	}
}

func partitionOfTheLeader(t *testing.T, a *incidentApp) func(logged.Log) {
	old := leaderOf(t, a.cluster)
	must(t, fault.Cut.InjectFor(t.Context(), a.cluster, old, 8*time.Second))
	return func(log logged.Log) {
		change := onlyLine(t, log, logged.NewLeader)
		expectAttr(t, change, "old_leader", fmt.Sprintf("%x", old.ID()), addressOf(old))
		expectAttr(t, change, "new_leader", addressOf(leaderOf(t, a.cluster)))
		expectAbout(t, change, "without_leader", time.Second, 4*time.Second) // A split vote doubles the election.
		expectAttr(t, onlyLine(t, log, logged.Outage), "silent", "none")
		if _, seesCalls := onlyLine(t, log, logged.Summary).Attrs["writes_unknown"]; seesCalls && log.Total("writes_unknown") > int(a.failedWrites.Load()) {
			t.Errorf("%d writes are said to have an unknown outcome, but only %d have failed", log.Total("writes_unknown"), a.failedWrites.Load())
		}
	}
}

// The library logs in by itself, so only a client of the gateway loses its stream.
func partitionWithAnExpiredToken(t *testing.T, a *incidentApp) func(logged.Log) {
	if a.gateway == nil {
		time.Sleep(time.Minute)
		return lossOfAFollower(fault.Cut.Inject, answersPings)(t, a)
	}
	watch, follower := agedJSONWatch(t, a.cluster, a.gateway)
	time.Sleep(25 * time.Second)
	heal := injectFault(t, fault.Cut, a.cluster, follower)
	err := watch.awaitVersion(1)
	heal()
	return func(log logged.Log) {
		if !strings.Contains(fmt.Sprint(err), "the watch stream must be reopened: no member accepts its token") {
			t.Errorf("the client has got %v, want the reason", err)
		}
		ended := onlyLine(t, log, "a watch stream was ended, because no member accepts its token")
		expectAttr(t, ended, "client", ":")
		expectAttr(t, ended, "user_agent", "Go-http-client")
		expectAttr(t, ended, "remedy", "log in")
		expectAttr(t, onlyLine(t, log, logged.Summary), "lost", "1 watch_stream (token)")
	}
}

func restoreFromASnapshot(t *testing.T, a *incidentApp) func(logged.Log) {
	snapshot, err := a.cluster.Snapshot(t.Context())
	must(t, err)
	time.Sleep(10 * time.Second)
	must(t, a.cluster.Restore(t.Context(), snapshot, cluster.RestoreOptions{}))
	// A write with an old token can still time out, which keeps the incident open for 10 s plus that write's 2 s.
	time.Sleep(5 * time.Second)
	return func(log logged.Log) {
		ended := log.With("a watch stream was ended")
		if len(ended) == 0 {
			t.Fatal("the log does not say that the watch streams were ended")
		}
		expectAttr(t, ended[0], "msg", "as after a restore")
		expectAttr(t, ended[0], "remedy", "read its keys again")
		if a.gateway != nil {
			expectAttr(t, ended[0], "user_agent", "grpc-go")
		}
		summary := onlyLine(t, log, logged.Summary)
		expectAttr(t, summary, "status", "over")
		expectAttr(t, summary, "lost", fmt.Sprint(streamsPerKind, " watch_stream (other_history)"))
	}
}

func TestIncidentWithTenThousandWatchesTakesAFewLines(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const streams, watches = 30, 10_020
		a := startIncidentApp(t, start(t, cluster.Config{}), throughGateway, slog.LevelInfo)
		for range streams {
			a.watch(t.Context(), watches/streams)
		}
		a.since = time.Now()
		must(t, fault.Cut.InjectFor(t.Context(), a.cluster, followersOf(t, a.cluster)[0], 5*time.Second))
		time.Sleep(10 * time.Second)
		expectCount(t, "lines", len(a.log()), 3)
		expectCount(t, "moved watches", a.log().Total("watches_moved"), watches/3)
	})
}

func TestDebugLogFollowsAWatchAndShowsNoSecret(t *testing.T) {
	t.Parallel()
	for _, entry := range []incidentEntry{throughGateway, throughLibrary, throughRelay} {
		t.Run(string(entry), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
				a := startIncidentApp(t, c, entry, slog.LevelDebug)
				stop := a.work(50 * time.Millisecond)
				for _, m := range c.Members() {
					must(t, fault.Cut.InjectFor(t.Context(), c, m, 4*time.Second))
					time.Sleep(5 * time.Second)
				}
				restoreFromASnapshot(t, a)
				time.Sleep(10 * time.Second)
				stop()

				simpleToken := `[A-Za-z]{16}\.[0-9]+`
				if secret := regexp.MustCompile(`.*(secret-|` + cluster.AppPassword + `|` + simpleToken + `).*`).FindString(a.output()); secret != "" {
					t.Errorf("the log shows a secret: %s", secret)
				}
				if entry != throughRelay {
					expectStoryOfAWatch(t, logged.Parse(a.output()))
				}
			})
		})
	}
}

// expectStoryOfAWatch picks out the lines of the first watch stream, as a maintainer would.
func expectStoryOfAWatch(t *testing.T, log logged.Log) {
	stream := log.With("a watch is created")[0].Attrs["stream"]
	var story, texts []string
	for _, l := range log {
		if l.Attrs["stream"] == stream {
			story, texts = append(story, l.Message), append(texts, l.Text)
		}
	}
	t.Logf("stream %s:\n%s", stream, strings.Join(texts, "\n"))
	want := "^a gRPC stream is open;a watch is created;.*a stream opens a replacement;a gRPC stream is open;.*watch_stream moved;.*watch_stream ended$"
	if got := strings.Join(story, ";"); !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("got %s, want %s", got, want)
	}
}
