package twin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

const (
	// hop is the time for the way to the gateway and back, and for the random latency of the simulation's links.
	hop = 3 * time.Millisecond
	// catchUpPeriod is how often etcd serves the watches that are behind. Two clusters differ in its phase.
	catchUpPeriod = 100 * time.Millisecond
	// window is how much a stream between the gateway and a member carries in a round trip, at least. gRPC renews its
	// 256 KiB in quarters.
	window = 192 << 10
	// initialWindow is that of HTTP/2.
	initialWindow = 64 << 10
)

// pair is the same observation on both sides.
type pair struct {
	plan
	direct, ours observation
}

func (p pair) isEqual() bool {
	d, o := p.direct, p.ours
	return d.step == o.step && d.subject == o.subject && d.code == o.code && d.text == o.text && d.head == o.head
}

// roundTrip is the time of one more call, such as the check before a write. It may go to the follower that lags, where a
// login needs three round trips to the leader.
func (p plan) roundTrip() time.Duration { return p.rtt + 6*p.lag + 2*time.Millisecond }

// transferTime is what the gateway's connection to a member may add to a large message. It has a fixed window for
// responses, and etcd's window for requests needs a few round trips to grow.
func (p plan) transferTime(size int) time.Duration {
	if size < initialWindow {
		return 0
	}
	return time.Duration(size/window+3) * (p.rtt + time.Millisecond)
}

// delay returns by how much we are later than the direct client, beyond the hop, one round trip and the transfer.
func (p pair) delay() time.Duration {
	allowance := hop + p.roundTrip() + p.transferTime(p.ours.size)
	if p.ours.subject == replayedEvent {
		allowance += 2 * catchUpPeriod // A client that watches again for each response can just miss two turns.
	}
	if p.entry == viaLibrary && p.tokens != noPasswords {
		allowance += 6 * p.lag // clientv3 logs in for each stream, and so a second call may go to the follower that lags.
	}
	return p.ours.took - p.direct.took - allowance
}

// hasEtcdFailed reports whether the direct call has failed for its transport or its timing, and ours has not. We need not
// imitate that. A refusal of the caller is never such a failure, so the gateway grants no access that etcd denies. Nor is
// "no leader" or a timeout in an outage, where these are the right answers.
func (p pair) hasEtcdFailed() bool {
	d := p.direct
	isUnanswered := d.code == codes.Unavailable || d.code == codes.DeadlineExceeded
	isForTransport := isUnanswered && !d.isInOutage || d.text == status.Convert(wire.ErrReceiveLimit).Message()
	return d.hangs || isForTransport && d.code != p.ours.code || p.hasEtcdWaitedWithAnotherToken()
}

// hasEtcdWaitedWithAnotherToken reports whether etcd has queued a caller for a lock, and then refused its own watch. All
// lock and election RPCs of a member share one watch stream, which keeps the token of the call that has opened it. The
// error of a watch has a whole status as its text.
func (p pair) hasEtcdWaitedWithAnotherToken() bool {
	return p.isLockRPC() && strings.HasPrefix(p.direct.text, "rpc error: ") && isAboutToken(p.direct.text)
}

// result is the outcome of one seed.
type result struct {
	difference string   // It is empty if there is none.
	allowed    []string // The names of the allowed differences that have applied.
	compared   int      // How many observations were compared.
	// endedEarly says why the rest was not compared: the two clusters or clients were no longer in the same state.
	endedEarly string
}

// compare finds the first observation that differs.
func compare(p plan, ofDirect, ofOurs []observation) (r result) {
	var total programTime
	for i, j := 0, 0; i < len(ofDirect) || j < len(ofOurs); i, j = i+1, j+1 {
		both := pair{p, at(ofDirect, i), at(ofOurs, j)}
		isLate := both.delay() > 0
		if r.compared++; both.isEqual() && !isLate {
			total.add(both)
			continue
		}
		a := slices.IndexFunc(allowedDifferences, func(a allowedDifference) bool { return a.applies(both) })
		switch {
		case a >= 0:
			allowed := allowedDifferences[a]
			r.allowed = append(r.allowed, allowed.name)
			switch allowed.effect {
			case withNextPair:
				continue
			case withOurNext:
				i--
				continue
			}
			r.endedEarly = allowed.name
		case both.hasEtcdFailed():
			r.endedEarly = fmt.Sprintf("etcd has failed with %v", both.direct.code)
		default:
			r.difference = describe(both)
			return r
		}
		if hanging := slices.IndexFunc(ofOurs, func(o observation) bool { return o.hangs }); hanging >= 0 && !both.direct.hangs {
			r.difference = fmt.Sprintf("step %d hangs: %v", ofOurs[hanging].step, ofOurs[hanging])
		}
		return r
	}
	if total.ours > total.direct+total.allowance {
		r.difference = fmt.Sprintf("the program is too slow: its calls take %v instead of %v, with an allowance of %v", total.ours, total.direct, total.allowance)
	}
	return r
}

// programTime sums up the calls. One call may take all of its allowance, but a program only half of it.
type programTime struct{ direct, ours, allowance time.Duration }

func (t *programTime) add(p pair) {
	if p.ours.isCall() && !isAboutToken(p.ours.text) { // The time for a rejected token is an allowed difference.
		t.direct, t.ours, t.allowance = t.direct+p.direct.took, t.ours+p.ours.took, t.allowance+(hop+p.roundTrip())/2+p.transferTime(p.ours.size)
	}
}

func at(transcript []observation, i int) observation {
	if i < len(transcript) {
		return transcript[i]
	}
	return observation{step: transcript[len(transcript)-1].step, subject: "nothing more"}
}

func describe(p pair) string {
	step, how := min(p.direct.step, p.ours.step), "differs"
	if p.isEqual() {
		how = fmt.Sprintf("is too slow by %v", p.delay())
	}
	return strings.Join([]string{
		fmt.Sprintf("step %d %s: %.300s", step, how, p.steps[step].name),
		fmt.Sprint("  direct:     ", p.direct), fmt.Sprint("  quorumwise: ", p.ours),
	}, "\n")
}
