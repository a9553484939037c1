package watch

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
)

// rewoundLifetime lets a client log in and create its watches again, even while all other clients do the same.
const rewoundLifetime = time.Minute

// rewindAfterOutage rewinds the watches if all members may have been down since the stream's last response. We could not
// tell a restored cluster that has passed their revisions from the old one.
//
// It counts from the last response, and not from the opening of the old gRPC stream. So a rolling restart rewinds only a stream
// that has received nothing during it.
func (s *stream) rewindAfterOutage(now time.Time) {
	runningSince := cmp.Or(s.latestOpen.RunningSince(), &now)
	if runningSince.Sub(s.lastResponse) >= minRestoreTime {
		s.session.Rewind()
	}
}

// rewoundWatches passes the rewound watches of a gateway's ended streams on to the streams that follow. Restarted members
// refuse the token of each stream, so its client resumes by itself, and would otherwise meet a compaction that we can skip.
// The zero value is ready for use.
type rewoundWatches struct {
	mu      sync.Mutex // Guards the following.
	watches resume.Rewound
	expiry  *time.Timer
}

func (r *rewoundWatches) remember(watches resume.Rewound) {
	if len(watches) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.watches == nil {
		r.watches = resume.Rewound{}
		r.expiry = time.AfterFunc(rewoundLifetime, r.forget)
	}
	maps.Copy(r.watches, watches)
	r.expiry.Reset(rewoundLifetime)
}

func (r *rewoundWatches) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watches = nil
}

// passed returns the revision that a watch had passed before its rewind, or zero.
func (r *rewoundWatches) passed(watch resume.Resumption) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.watches[watch]
}
