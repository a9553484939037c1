package resume

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Rewind takes each watch back to where its client would resume it by itself. It is for an outage after which the cluster may
// come back from a snapshot. That cluster can pass our newer revision before we reconnect, and would then look like the old one.
//
// For example, a watch had its last event at 10, and progress replies have taken it to 15. A snapshot of 12 is restored, and
// the key changes at 13. Only a watch that resumes from 10 gets that event.
func (s *Session) Rewind() {
	for _, w := range s.live() {
		if known := max(w.clientsRevision(), w.lastNotified); w.start() > known {
			w.rewoundFrom = max(w.rewoundFrom, w.start())
			w.next = known + 1
			w.earliestStart = min(w.earliestStart, w.next)
		}
	}
}

// clientsRevision is that of the watch's last event or of its start.
func (w *watch) clientsRevision() int64 { return max(w.began, w.lastEvent) }

// skipRewoundCompaction lets a rewound watch continue at a compaction revision that it had already passed without an event.
func (w *watch) skipRewoundCompaction(compacted int64) {
	if compacted <= w.rewoundFrom {
		w.completeThrough(compacted)
	}
}

// Resumption identifies a watch that its client creates again by itself: which events it selects, and from which revision.
type Resumption struct {
	key, rangeEnd       string
	noPuts, noDeletions bool
	start               int64
}

func resumptionOf(r *pb.WatchCreateRequest, start int64) Resumption {
	return Resumption{
		key: string(r.GetKey()), rangeEnd: string(r.GetRangeEnd()), start: start,
		noPuts:      slices.Contains(r.GetFilters(), pb.WatchCreateRequest_NOPUT),
		noDeletions: slices.Contains(r.GetFilters(), pb.WatchCreateRequest_NODELETE),
	}
}

// Rewound has the revision through which each of some watches had had no further event before its rewind.
type Rewound map[Resumption]int64

// Rewound returns the watches that have not yet come back to where they were rewound from, including those that have ended.
func (s *Session) Rewound() Rewound {
	rewound := Rewound{}
	for _, w := range s.watches {
		if w.start() < w.rewoundFrom {
			rewound[resumptionOf(w.request, max(w.start(), w.lastEvent+1, w.request.GetStartRevision()))] = w.rewoundFrom
		}
	}
	return rewound
}

// ContinueRewinds gives the session a look-up in what [Session.Rewound] has returned for earlier ones. A watch that its client
// resumes here can then skip the same compaction as there.
func (s *Session) ContinueRewinds(passed func(Resumption) int64) { s.passedEarlier = passed }

// continueRewind looks a new watch up. Some clients resume at the last revision that they were told, and others after it.
func (s *Session) continueRewind(w *watch) {
	if start := w.request.GetStartRevision(); start > 0 && s.passedEarlier != nil {
		w.rewoundFrom = max(s.passedEarlier(resumptionOf(w.request, start)), s.passedEarlier(resumptionOf(w.request, start-1)))
	}
}
