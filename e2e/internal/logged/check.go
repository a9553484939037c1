package logged

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/membership"
)

const (
	// noticeTime is how long after a fault has begun or ended the checks may still show the earlier state, on a short path.
	noticeTime = 2 * time.Second
	// longFault is the length from which a fault of all members has to be in the log of a client that makes calls.
	longFault = 3 * time.Second
)

// Truth is what the harness knows about a run.
type Truth struct {
	verdict.Facts
	Play load.Play
	// Ended is how much the counter of ended calls and streams has risen.
	Ended int
}

// Check returns a sentence for each way in which the log of our application or gateway misstates the run.
func (log Log) Check(t Truth) []string {
	return slices.Concat(log.checkEnded(t), log.checkFailedCalls(t), log.checkEjections(t), log.checkOutages(t), log.checkLeaders(t),
		log.checkRecords(t))
}

// checkEnded compares the counts with the errors of ours that the application has seen. clientv3 hides others, so the
// counts can be higher.
func (log Log) checkEnded(t Truth) (findings []string) {
	type ending struct {
		at   time.Time
		text string
	}
	seen := make(map[ending]bool) // The watches of one stream end together.
	var example string
	for _, r := range slices.Concat(t.Play.Apps[load.Ours], t.Play.Recovery[load.Ours]) {
		if text := r.Err + r.Value; isEndedByUs(text) {
			seen[ending{r.End, text}], example = true, text
		}
	}
	for where, counted := range map[string]int{"log": log.Total("ended_by_quorumwise"), "metric": t.Ended} {
		if counted < len(seen) {
			findings = append(findings, fmt.Sprintf("the %s counts %d calls and streams that we have ended, but the application has seen %d, such as: %s",
				where, counted, len(seen), example))
		}
	}
	return findings
}

// isEndedByUs leaves out the answers of client.Ready, which end no call, and what a stopping gateway tells its clients.
func isEndedByUs(text string) bool {
	isOther := func(other string) bool { return strings.Contains(text, other) }
	return strings.Contains(text, "quorumwise: ") && !slices.ContainsFunc([]string{"with a quorum can be reached", "cannot tell whether", "gateway is stopping"}, isOther)
}

// checkFailedCalls requires a count for each read and write that has timed out while no member could serve it. clientv3
// sends no call while it waits for a login, so such a call shows only as that login.
func (log Log) checkFailedCalls(t Truth) []string {
	if !t.seesCalls() {
		return nil
	}
	failed := 0
	for _, r := range t.Play.Apps[load.Ours] {
		isCall := r.What == load.Get || r.What == load.Put || r.What == load.Txn
		meetsFault := slices.ContainsFunc(t.Incidents, func(i verdict.Incident) bool { return silencesAll(i) && contains(i.Period, r.End) })
		if isCall && meetsFault && strings.Contains(r.Err, "deadline exceeded") {
			failed++
		}
	}
	if counted := log.Total("calls_failed") + log.failedLogins(); counted < failed {
		return []string{fmt.Sprintf("the log counts %d failed calls and logins, but %d have timed out while no member answered", counted, failed)}
	}
	return nil
}

// seesCalls is false for the relay, and for a client of one member, which makes no checks.
func (t Truth) seesCalls() bool { return !t.Relay && t.Plan.Members > 1 }

func silencesAll(i verdict.Incident) bool {
	return i.Kind == draw.StallAll || i.Kind == draw.NetworkGone || i.Kind == draw.AllRepliesLost
}

func contains(p habit.Period, moment time.Time) bool { return p.Overlaps(moment, moment) }

// soleIncident returns the fault that is under way at a moment, unless another has only just ended.
func (t Truth) soleIncident(moment time.Time) (sole verdict.Incident, exists bool) {
	recent := slices.DeleteFunc(slices.Clone(t.Incidents), func(i verdict.Incident) bool {
		return !i.Overlaps(moment.Add(-noticeTime-4*t.Plan.Trip()), moment)
	})
	if len(recent) != 1 {
		return sole, false
	}
	return recent[0], contains(recent[0].Period, moment)
}

// checkEjections requires that a frozen member is not said to answer, nor a partitioned one to be silent.
func (log Log) checkEjections(t Truth) (findings []string) {
	for _, l := range log.With(Ejection) {
		id, _ := strconv.ParseUint(l.Attrs["member"], 16, 64)
		i, exists := t.soleIncident(l.Time)
		if exists && slices.Contains(i.Members, id) && contradicts(l.Attrs["reason"], i.Kind) {
			findings = append(findings, fmt.Sprintf("the log contradicts the fault %q: %s", i.Kind, l.Text))
		}
	}
	return findings
}

// checkOutages compares the outages in the log with the faults that silence all members.
func (log Log) checkOutages(t Truth) (findings []string) {
	var logged []habit.Period
	for _, l := range log.With(Outage) {
		outage := l.outage()
		logged = append(logged, outage)
		hasCause := slices.ContainsFunc(t.Incidents, func(i verdict.Incident) bool {
			isMetLate := i.Kind == draw.NATForgets && i.From.Before(outage.To) // An idle client notices it with its next check.
			return isMetLate || i.Overlaps(outage.From.Add(-t.aftermath()), outage.To)
		})
		isInWorkload := outage.From.After(t.Play.Fault) && outage.To.Before(t.Play.Ended)
		if isInWorkload && !hasCause {
			findings = append(findings, "the log has an outage without a fault: "+l.Text)
		}
		i, exists := t.soleIncident(outage.From.Add(noticeTime))
		if exists && silencesAll(i) && namesAnsweringMember(l) {
			findings = append(findings, fmt.Sprintf("the log contradicts the fault %q: %s", i.Kind, l.Text))
		}
	}
	for _, i := range t.Incidents {
		isLogged := slices.ContainsFunc(logged, func(outage habit.Period) bool { return outage.Overlaps(i.From, i.To) })
		if t.mustLogOutage(i) && !isLogged {
			findings = append(findings, fmt.Sprintf("the log has no outage for the fault %q of %v", i.Kind, i.Length()))
		}
	}
	return findings
}

// aftermath is how long after a fault its member can still cause an election.
func (t Truth) aftermath() time.Duration { return t.Plan.Timers.Scale(2 * noticeTime) }

// checkLeaders requires an election for each new leader. The application can have several clients, which each log it.
func (log Log) checkLeaders(t Truth) []string {
	workload := habit.Period{From: t.Play.Fault, To: t.Play.Healed}
	changes := slices.DeleteFunc(log.With(NewLeader), func(l Line) bool { return !contains(workload, l.Time) })
	terms := make(map[string]bool)
	for _, l := range changes {
		terms[l.Attrs["term"]] = true
	}
	if len(terms) > t.Play.Elections {
		return []string{fmt.Sprintf("the log has %d new leaders in %d elections: %s", len(terms), t.Play.Elections, changes[0].Text)}
	}
	return nil
}

// contradicts reports whether the reason for an ejection says what cannot be true of a member with that fault.
func contradicts(reason string, fault draw.Kind) bool {
	switch fault {
	case draw.Stall, draw.StallInTurn:
		return strings.Contains(reason, membership.AnswersPings)
	case draw.Partition:
		return strings.Contains(reason, membership.IgnoresPings)
	}
	return false
}

func namesAnsweringMember(outage Line) bool {
	answered := outage.Attrs["answered_pings"]
	return answered != "" && answered != "none"
}

// mustLogOutage reports whether the client cannot have missed that the fault has silenced every member.
func (t Truth) mustLogOutage(i verdict.Incident) bool {
	if t.Plan.Members <= 1 || t.Plan.Rest() != 0 {
		return false // A client with one member, or one that rests, may make no checks.
	}
	return silencesAll(i) && i.Length() >= longFault+10*t.Plan.Trip()
}
