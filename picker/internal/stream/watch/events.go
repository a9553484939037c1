package watch

import (
	"log/slog"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// This file says why a stream has moved or ended, to its client and in the log.

// mustReopen begins the text of every error that makes the client resume its watches. Programs match it.
const mustReopen = "quorumwise: the watch stream must be reopened"

// These errors end a stream in a way that makes clientv3 open a new one, and resume each watch after its last event. None may
// quote an error of etcd, on which a client would act.
var (
	errExpiredToken = reopenError(events.Token, "no member accepts its token, which may have expired", events.TokenRemedy)
	errWatchRefused = reopenError(events.Refused, "the next member has refused one of its watches", refusalRemedy)
	errOtherHistory = reopenError(events.OtherHistory,
		"the cluster lacks the history that its watches have seen, as after a restore from a snapshot", restoreRemedy)
	errLowerRevision = reopenError(events.OtherHistory,
		"the next member has a lower revision than its watches have seen, although the client has stayed connected to the cluster", divergenceRemedy)
	errUnconfirmedHistory = reopenError(events.OtherHistory,
		"the member reports an older state than its watches have seen, as after a restore from a snapshot, and has refused the read that would confirm that", restoreRemedy)
	errNotResumable = reopenError(events.NotResumable, "it has to move, and the server has not said from which revision it could continue",
		"the client has to create its watches again, as clientv3 does")
	errGatewayStops = &events.StreamError{
		Message: mustReopen + ": the gateway is stopping", Event: incident.Event{Reason: events.GatewayStop, Weight: incident.Routine},
	}
)

const (
	refusalRemedy    = "check that the client's user may still read the watched keys; etcd checks that only when a watch is created or moves"
	divergenceRemedy = "check whether the members have diverged, with etcdctl endpoint hashkv --cluster; the client has to read its keys again and watch from that revision"
	restoreRemedy    = "after a restore, the client has to log in, read its keys again and watch from that revision; otherwise check that the endpoints lead to one cluster"
)

func reopenError(reason incident.Reason, why, remedy string) error {
	return &events.StreamError{
		Message: mustReopen + ": " + why,
		Event:   incident.Event{Reason: reason, Detail: "a watch stream was ended, because " + why, Remedy: remedy},
	}
}

// resumesInClient reports whether err is one of those errors.
func resumesInClient(err error) bool {
	_, isOurs := err.(*events.StreamError)
	return isOurs
}

// moveReason says why the stream would leave its current attempt for a replacement with this purpose.
func (s *stream) moveReason(why purpose) incident.Reason {
	withoutAdvice := [...]incident.Reason{forAdvice: events.ConnectionLost, forStall: events.Silent, forToken: events.Token}
	return events.MoveReason(s.Current.advice, withoutAdvice[why])
}

func (s *stream) logReplacement(next *attempt) {
	if s.planner.Events.LogsDebug() { // The figures take a pass over all watches.
		s.planner.Events.Debug("a stream opens a replacement", slog.String("reason", string(next.reason)), slog.Int("watches", s.session.Watches()),
			slog.Int64("revisions_to_replay", s.session.Replay()), slog.Bool("borrowed_token", next.plan.IsBorrowed()))
	}
}

// noteArrival reports when the current attempt first works. One without a watch gets no response, so it only has to be open.
func (s *stream) noteArrival() {
	a := s.Current
	if a.hasArrived || a.stream == nil {
		return
	}
	if a.plan.IsAccepted() || !s.session.HasWatches() {
		a.hasArrived = true
		s.planner.Events.Arrive(a.stream.Attempt(), s.session.Watches())
	}
}

// noteHeldWatches reports, once for each attempt, that quiet watches wait at an ejected member because of a watch at a future
// revision. They get no event there, and nothing else would tell before maxEjectedStay ends them. It takes a pass over the
// watches, so only ticks call it.
func (s *stream) noteHeldWatches() {
	a := s.Current
	if a.hasReportedHold || a.advice != inflight.Ejected || s.Replacement == nil {
		return
	}
	if !s.Replacement.state.HasCompactedWatch() || !a.state.IsHeldByFutureWatch() {
		return
	}
	a.hasReportedHold = true
	s.planner.Events.Note(incident.Event{
		Reason: events.FutureRevision, Endpoint: a.stream.Attempt().Endpoint(),
		Detail: "a quiet watch cannot leave its ejected member, because etcd has compacted its revision: etcd reports no progress on a stream that has a watch at a future revision",
		Remedy: "give watches at future revisions a stream of their own, as clientv3.NewWatcher does",
	})
}

// noteResponse sees each response that the client is given. It reports a watch that has ended because of a move or a restore.
func (s *stream) noteResponse(r resume.Response) {
	isEnd := r.GetCanceled() || r.GetCompactRevision() != 0
	if !isEnd && !r.GetCreated() {
		return
	}
	watchID := slog.Int64("watch_id", r.GetWatchId())
	switch {
	case r.WasMoved, r.WasUndone:
		s.planner.Events.Note(explainLostWatch(r), watchID)
	case isEnd:
		s.planner.Events.Debug("a watch is canceled, compacted or refused", watchID, slog.Int64("compact_revision", r.GetCompactRevision()))
	default:
		s.planner.Events.Debug("a watch is created", watchID, slog.Int64("revision", r.GetHeader().GetRevision()))
	}
}

func explainLostWatch(r resume.Response) incident.Event {
	e := incident.Event{Action: incident.Ended, Kind: incident.Watch, Weight: incident.Serious}
	switch {
	case r.WasUndone:
		e.Reason = events.RevisionUndone
		e.Detail = "a watch was ended as compacted, because the cluster no longer has the revision from which it had to continue, as after a restore from a snapshot"
		e.Remedy = "the client has to read its keys again, and watch from that revision; restore with --bump-revision and --mark-compacted, or other watches can miss events"
	case r.GetCompactRevision() != 0:
		e.Reason, e.Detail = events.Compacted, "a watch was ended after a move, because etcd has compacted the revision from which it had to continue"
		e.Remedy = "the client has to read its keys again, and watch from that revision"
	case tokenFault(r.WatchResponse) != token.NotAtFault:
		e.Reason, e.Detail, e.Remedy = events.Token, "a watch was ended, because no member accepts its token", events.TokenRemedy
	default:
		e.Reason, e.Detail, e.Remedy = events.Refused, "a watch was ended, because the next member has refused it", refusalRemedy
	}
	return e
}
