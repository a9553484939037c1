// Package incident is for quorumwise's own components, and turns what they observe into log lines and counters. It
// decides nothing about a call or a member. Programs that use package client or the gateway do not need it.
//
// An incident begins when a member is ejected or excluded, when no member passes its quorum checks for a while, or when a
// call, stream or lease is lost. It ends when all members are back, calls succeed, and nothing has gone wrong for a few
// seconds. A [Log] gathers its cost meanwhile, and writes one summary. So the number of lines does not grow with the number
// of calls, watches or clients. docs/runbook.md explains the lines to operators.
//
// This package is a building block without a promise of compatibility.
package incident

// The files are:
//
//	event.go    what the picker and the gateway report about a call, stream or connection
//	view.go     what the prober reports about the cluster
//	tracker.go  when an incident begins and ends, and which lines are due; it has no goroutine, lock, clock or I/O
//	faults.go   follows ejections, exclusions and the leader through the views
//	quorum.go   tells an outage (gap.go) from members that are only slow (slowness.go)
//	recovery.go keeps an incident open until calls succeed again
//	tally.go    what an incident has consisted of, and its summary
//	line.go     the attributes that all lines have
//	log.go      runs the tracker, and writes the debug lines
//	metrics.go  the counters
//	queue.go    keeps a slow log handler from delaying anything

import (
	"log/slog"
	"time"
)

// Event is something that has happened to a call, a stream or a connection. None of its texts may contain a key, a value, a
// token or a password.
type Event struct {
	Action Action
	Kind   Kind
	Reason Reason
	Weight Weight

	// Watches is how many watches a [WatchStream] has.
	Watches int
	// Took is how long a call has lasted. It is zero for anything else, and for a lock call that has waited for its turn.
	Took time.Duration
	// OutcomeUnknown is set for a write that has failed, but may have been applied.
	OutcomeUnknown bool
	// UnderAlarm is set for a call that etcd has refused because of an alarm. The incident lasts until a write adds data.
	UnderAlarm bool
	// Endpoint is where a call has waited or failed. It is empty if no member was chosen for it.
	Endpoint string
	// Stall is set for a lease that was lost because this process did not run for so long.
	Stall time.Duration
	// Corrects is the reason with which the same loss was reported before. The event then only replaces that reason.
	Corrects Reason

	// Detail and Remedy, if both are set, give the event a line in the default log. An incident has only a few such lines.
	Detail, Remedy string
	// Client is the address of the gateway's client, and UserAgent is what that client calls itself. Both may be empty.
	Client, UserAgent string
}

// Success is a call or quorum check that has succeeded.
type Success struct {
	// Kind is empty for a quorum check.
	Kind Kind
	Took time.Duration
	// NeededQuorum is false for what a member answers by itself, such as a serializable read.
	NeededQuorum bool
	// ShowsLatency is false if the size of the call, or a fault of one follower, could explain Took.
	ShowsLatency bool
	// AddedData is set for a write that a full database would have refused.
	AddedData bool
}

// Action says what has happened. An event without one is not counted.
type Action string

// These are the actions.
const (
	// Moved is for a stream that continues on another connection.
	Moved Action = "moved"
	// Repeated is for a read that is sent again.
	Repeated Action = "repeated"
	// Waited is for a call that has succeeded late.
	Waited Action = "waited"
	// Failed is for a call or stream that etcd, the network or its deadline has ended, and for a lease that has expired.
	Failed Action = "failed"
	// Ended is for a call, stream or connection that quorumwise itself has ended.
	Ended Action = "ended"
)

// Kind says what an event is about. It is the label "kind" of the counters.
type Kind string

// These are the kinds.
const (
	Read            Kind = "read"
	Write           Kind = "write"
	Login           Kind = "login"
	Lock            Kind = "lock" // A Lock, Unlock, Campaign or Resign call.
	OtherCall       Kind = "other_call"
	WatchStream     Kind = "watch_stream"
	Watch           Kind = "watch" // One watch, whose stream goes on.
	KeepAliveStream Kind = "keepalive_stream"
	ObserveStream   Kind = "observe_stream"
	OtherStream     Kind = "other_stream"
	Lease           Kind = "lease"
	Connection      Kind = "connection" // One that the gateway relays.
)

// Reason says in a word or two why something has happened. It is the label "reason" of the counters, so it has to be a
// constant. The code that decides declares its own, and docs/reference.md lists them.
type Reason string

// Weight says whether an event is a sign of an incident.
type Weight int

// These are the weights.
const (
	// Incidental events occur with a healthy cluster too, like a call that its caller cancels. They count only if they
	// coincide with a fault.
	Incidental Weight = iota
	// Serious events begin an incident.
	Serious
	// Routine events, like the rebalancing of a stream, belong to no incident.
	Routine
)

func (e Event) isLoss() bool { return e.Action == Failed || e.Action == Ended }

// maxUserAgent is how many characters of a client's own text are logged.
const maxUserAgent = 200

// attrs returns the attributes that the event has a value for.
func (e Event) attrs() (attrs []slog.Attr) {
	agent := []rune(e.UserAgent)
	for _, a := range []slog.Attr{
		slog.String("kind", string(e.Kind)), slog.String("reason", string(e.Reason)),
		slog.String("client", e.Client), slog.String("user_agent", string(agent[:min(len(agent), maxUserAgent)])),
	} {
		if a.Value.String() != "" {
			attrs = append(attrs, a)
		}
	}
	if e.Watches > 0 {
		attrs = append(attrs, slog.Int("watches", e.Watches))
	}
	if e.Took > 0 {
		attrs = append(attrs, duration("took", e.Took))
	}
	if e.OutcomeUnknown {
		attrs = append(attrs, slog.Bool("outcome_unknown", true))
	}
	return attrs
}
