package lease

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// minReturnPause and maxReturnPause bound the time between two returns to the same leader.
const minReturnPause, maxReturnPause = time.Second, 30 * time.Second

// returnBackoff spaces the returns of one stream. A leader can refuse each of them, because it has forgotten the stream's
// token, or be so slow on this client's link that a hedge takes the stream away again. It has no lock, clock or I/O.
type returnBackoff struct {
	leader *inflight.Conn // That of the latest return, or nil.
	began  time.Time      // When that return began.
	pause  time.Duration  // How long it has to get a response, before the next one may take its place.
}

// isDue reports whether a return to the leader may begin. One to another leader than the latest need not wait.
func (b *returnBackoff) isDue(now time.Time, leader *inflight.Conn) bool {
	return leader != b.leader || now.Sub(b.began) >= b.pause
}

// noteReturn doubles the pause, unless the leader is another one or the previous return was long ago.
func (b *returnBackoff) noteReturn(now time.Time, leader *inflight.Conn) {
	pause := minReturnPause
	if leader == b.leader && now.Sub(b.began) < 2*maxReturnPause {
		pause = min(2*b.pause, maxReturnPause)
	}
	*b = returnBackoff{leader: leader, began: now, pause: pause}
}
