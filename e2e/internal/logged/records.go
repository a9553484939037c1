package logged

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// This file compares the log with what the application itself has recorded.

// rounding is how inexact the bounds of an outage are, because its line rounds two durations.
const rounding = 100 * time.Millisecond

// outage returns the time that a line about an outage describes.
func (l Line) outage() habit.Period {
	end := l.Time.Add(-l.Duration("ended_ago"))
	return habit.Period{From: end.Add(-l.Duration("for")), To: end}
}

// checkRecords leaves out the lines of those that do not see the recorded calls: the relay, and the application's other clients.
func (log Log) checkRecords(t Truth) []string {
	if t.Relay {
		return nil
	}
	own := slices.DeleteFunc(slices.Clone(log), func(l Line) bool { return l.Attrs["companion"] != "" })
	return slices.Concat(own.checkLeases(t), own.checkRefusals(t), own.checkAllClears(t), own.checkCallsInOutages(t))
}

// checkLeases requires a count for each lease that the application has lost.
func (log Log) checkLeases(t Truth) []string {
	lost := make(map[string]bool)
	for _, r := range t.Play.Apps[load.Ours] {
		if r.What == load.Lost {
			lost[r.Value] = true
		}
	}
	if counted := log.Total("leases_lost"); counted < len(lost) {
		return []string{fmt.Sprintf("the log counts %d lost leases, but the application has lost %d", counted, len(lost))}
	}
	return nil
}

// checkRefusals requires a count for each call that etcd has refused under an alarm.
func (log Log) checkRefusals(t Truth) []string {
	if counted, refused := log.Total("calls_failed"), len(t.calls(isRefusedForAlarm)); counted < refused {
		return []string{fmt.Sprintf("the log counts %d failed calls, but an alarm has refused %d", counted, refused)}
	}
	return nil
}

// checkAllClears looks for an incident that is said to be over between two losses to the same fault.
func (log Log) checkAllClears(t Truth) (findings []string) {
	losses := t.calls(func(r load.Record) bool { return isRefusedForAlarm(r) || strings.Contains(r.Err, "deadline exceeded") })
	hasLossIn := func(from, to time.Time) bool {
		return slices.ContainsFunc(losses, func(r load.Record) bool { return r.End.After(from) && r.End.Before(to) })
	}
	for _, l := range log.With(Summary) {
		for _, i := range t.Incidents {
			isBetweenLosses := contains(i.Period, l.Time) && hasLossIn(i.From, l.Time) && hasLossIn(l.Time, i.To)
			if l.Attrs["status"] == "over" && isBetweenLosses {
				findings = append(findings, fmt.Sprintf("calls go on failing in the fault %q after: %s", i.Kind, l.Text))
			}
		}
	}
	return findings
}

// checkCallsInOutages looks for a call that needs a quorum, and has begun and succeeded within a logged outage.
// The outage begins with a check, which a distant member can miss although a near one still serves a call.
func (log Log) checkCallsInOutages(t Truth) (findings []string) {
	for _, l := range log.With(Outage) {
		outage := l.outage()
		from, to := outage.From.Add(rounding+t.Plan.Trip()), outage.To.Add(-rounding)
		served := t.calls(func(r load.Record) bool {
			return r.Err == "" && r.Begin.After(from) && r.End.Before(to)
		})
		if len(served) > 0 {
			findings = append(findings, fmt.Sprintf("%d calls, such as one of %s, have succeeded during: %s", len(served), served[0].Worker, l.Text))
		}
	}
	return findings
}

// calls returns the matching linearizable reads and writes of the standard workload, which all use one client.
func (t Truth) calls(matches func(load.Record) bool) (calls []load.Record) {
	for _, r := range t.Play.Apps[load.Ours] {
		isCall := r.What == load.Get || r.What == load.Put || r.What == load.Txn
		if isCall && !habit.Adds(r.Worker) && matches(r) {
			calls = append(calls, r)
		}
	}
	return calls
}

func isRefusedForAlarm(r load.Record) bool {
	return strings.Contains(r.Err, rpctypes.ErrNoSpace.Error()) || strings.Contains(r.Err, rpctypes.ErrCorrupt.Error())
}
