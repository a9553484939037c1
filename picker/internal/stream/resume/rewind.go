package resume

// Rewind takes each watch back to where its client would resume it by itself. It is for an outage after which the cluster may
// come back from a snapshot. That cluster can pass our newer revision before we reconnect, and would then look like the old one.
//
// For example, a watch had its last event at 10, and progress replies have taken it to 15. A snapshot of 12 is restored, and
// the key changes at 13. Only a watch that resumes from 10 gets that event.
//
// If 10 has been compacted meanwhile, the watch ends, as the client's own would. Neither the term nor the compaction revision
// shows whether the cluster is still the old one, so skipping ahead could silently lose events.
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
