package scenario

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestSeedExceptionsNeedTheirConditions(t *testing.T) {
	fault := time.Now()
	at := func(second int) time.Time { return fault.Add(time.Duration(second) * time.Second) }
	failed := func(what load.What, from, to int, err string) load.Record {
		return load.Record{What: what, Begin: at(from), End: at(to), Err: err}
	}
	closed := load.Record{What: load.Disconnected, End: at(2)}
	inFlight, later := failed(load.Put, 1, 2, "EOF"), failed(load.Put, 5, 6, "EOF")
	givenUp, readGivenUp := failed(load.Put, 0, 2, "context deadline exceeded"), failed(load.Get, 0, 2, "context deadline exceeded")
	outage := exposure{packetsDropped: []period{{at(0), at(3)}}}
	plan := func(entry draw.Entry, kind draw.Kind, obstacle draw.Obstacle) draw.Plan {
		return draw.Plan{Entry: entry, Faults: []draw.Fault{{Kind: kind}}, Obstacle: obstacle}
	}
	relay, library := plan(draw.Gateway, draw.Stall, ""), plan(draw.New, draw.NetworkGone, "")
	cannotConnect := plan(draw.New, draw.NetworkGone, draw.CertificateExpired)
	watchesAndTime := []judge.Loss{judge.LostWatches, judge.LostQuietWatches, judge.LostTime}
	calls := []judge.Loss{judge.FailedReads, judge.FailedWrites}
	for _, c := range []struct {
		name     string
		plan     draw.Plan
		exposure exposure
		ours     []load.Record
		want     []judge.Loss
	}{
		{"the relay closes the connection", relay, exposure{}, []load.Record{closed, inFlight}, slices.Concat(watchesAndTime, calls)},
		{"a later call fails too", relay, exposure{}, []load.Record{closed, inFlight, later}, watchesAndTime},
		{"the client cannot connect again", plan(draw.Gateway, draw.Stall, draw.CertificateExpired), exposure{},
			[]load.Record{closed, later}, slices.Concat(watchesAndTime, calls, []judge.Loss{judge.LostLeases})},
		{"a refused connection is no closed one", plan(draw.Gateway, draw.Stall, draw.CertificateExpired), exposure{},
			[]load.Record{later, {What: load.Disconnected, Begin: at(5), End: at(5)}}, nil},
		{"the relay closes nothing", relay, exposure{}, []load.Record{inFlight}, nil},
		{"no failover was needed", plan(draw.Gateway, draw.StallAll, ""), exposure{}, []load.Record{closed, inFlight}, nil},
		{"the gRPC mode closes the connection", plan(draw.GRPCGateway, draw.Stall, ""), exposure{}, []load.Record{closed, inFlight}, nil},

		{"a write is given up in an outage", library, outage, []load.Record{givenUp, closed, inFlight}, nil},
		{"the same behind the gRPC mode", plan(draw.GRPCGateway, draw.NetworkGone, ""), outage, []load.Record{givenUp, inFlight}, nil},
		{"no new connection can be made", cannotConnect, outage, []load.Record{givenUp, closed},
			slices.Concat(watchesAndTime, calls, []judge.Loss{judge.LostLeases})},
		{"relays hide the outage", cannotConnect, exposure{}, []load.Record{givenUp, closed, inFlight}, nil},
		{"only a read is given up", cannotConnect, outage, []load.Record{readGivenUp, closed, inFlight}, nil},
		{"no connection is reset", cannotConnect, outage, []load.Record{givenUp, inFlight}, nil},
	} {
		p := load.Play{Fault: fault, Ended: at(10), Apps: map[string][]load.Record{load.Ours: c.ours}}
		got := Scenario{Exceptions: slices.Concat(relayExceptions(c.plan, p), resetExceptions(c.plan, p, c.exposure))}.exceptedLosses()
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(c.want))) {
			t.Errorf("%s: %q are excepted, want %q", c.name, got, c.want)
		}
	}
}

func TestRelayMayLoseTimeButMustLeaveAPartition(t *testing.T) {
	for _, c := range []struct {
		fault  draw.Kind
		worker string
		passes bool
	}{{draw.Partition, "get", false}, {draw.Partition, "watch", true}, {draw.StallInTurn, "get", true}} {
		plan := draw.Plan{Members: 3, Entry: draw.Gateway, Compacted: true, Faults: []draw.Fault{{Kind: c.fault}}}
		sc := Scenario{plan: &plan, Grey: true, Exceptions: except("closed", judge.LostTime)}
		ours := judge.Summary{Longest: map[string]judge.Interruption{c.worker: {Kind: c.worker, For: 3 * time.Second}}}
		if bad := sc.checkSeedTiming(ours, judge.Summary{}); (len(bad) == 0) != c.passes {
			t.Errorf("%s, and a %s waits 3 s: %v, want to pass: %v", c.fault, c.worker, bad, c.passes)
		}
	}
}
