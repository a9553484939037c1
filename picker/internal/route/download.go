package route

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// maxDownloadSilence leaves an election the time to end within the 40 s after which the keepalive of Kubernetes' API server
// gives up a direct connection.
const maxDownloadSilence = 30 * time.Second

// silentAt returns when to end a download that is under way at an ejected member, in place of the keepalive that its caller
// cannot use, see [inflight.StreamInfo.FailIfSilent]. As for a keepalive, any byte on the connection is a sign of life. So
// a partitioned member, which needs no quorum to finish the download, keeps it.
//
// Two kinds of silence do not count. While the caller does not receive, flow control holds the member back. And in an
// outage, the fault can be in our own network, and no other member would serve the caller's next attempt.
func (s situation) silentAt(c inflight.CallState) (time.Time, bool) {
	isAwaited := c.FailIfSilent && !c.ReceivingSince.IsZero()
	if !isAwaited || s.verdict != eject || !s.leadership.lost.IsZero() {
		return time.Time{}, false
	}
	silentSince := schedule.Later(s.lastReceived, schedule.Later(c.ReceivingSince, s.leadership.recovered))
	return silentSince.Add(maxDownloadSilence), true
}

// silenceError is the reason for ending a download by that rule.
type silenceError struct{ endpoint string }

func (e silenceError) Error() string { return "quorumwise: " + e.detail() }

func (e silenceError) detail() string {
	return fmt.Sprintf("a snapshot or streamed list was ended, because its member at %s is ejected and has sent nothing for %v", e.endpoint, maxDownloadSilence)
}

// Explain implements [events.Cause].
func (e silenceError) Explain() incident.Event {
	return incident.Event{Reason: events.MemberLeft, Detail: e.detail(), Remedy: "the client has to start the download again"}
}
