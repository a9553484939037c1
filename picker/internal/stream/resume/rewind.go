package resume

// Rewind takes each watch back to where its client would resume it by itself. It is for an outage after which the cluster may
// come back from a snapshot. That cluster can pass our newer revision before we reconnect, and would then look like the old one.
//
// For example, a watch had its last event at 10, and progress replies have taken it to 15. A snapshot of 12 is restored, and
// the key changes at 13. Only a watch that resumes from 10 gets that event.
func (s *Session) Rewind() {
	s.rewoundInTerm = s.history.term
	for _, w := range s.live() {
		if known := max(w.clientsRevision(), w.lastNotified); w.start() > known {
			w.rewoundFrom = max(w.rewoundFrom, w.start())
			w.next = known + 1
			w.earliestStart = min(w.earliestStart, w.next)
		}
	}
}

// nextToReport returns from where the client should resume a watch by itself, as when its token is refused after an outage.
//
// The client cannot skip a compaction as we do, so a rewound watch may end there. It is therefore told the revision from before
// the rewind once the term has risen. Every restart raises the term, whereas a restore makes it start anew. A restored cluster
// that has had more elections than the old one is mistaken for it, which docs/limits.md admits.
func (s *Session) nextToReport(w *watch) int64 {
	if s.history.term > s.rewoundInTerm {
		return max(w.next, w.rewoundFrom+1)
	}
	return w.next
}

// clientsRevision is that of the watch's last event or of its start.
func (w *watch) clientsRevision() int64 { return max(w.began, w.lastEvent) }

// skipRewoundCompaction lets a rewound watch continue at a compaction revision that it had already passed without an event.
func (w *watch) skipRewoundCompaction(compacted int64) {
	if compacted <= w.rewoundFrom {
		w.completeThrough(compacted)
	}
}
