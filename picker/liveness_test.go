package picker

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/route"
)

// talkativeSocket has a byte for each read.
type talkativeSocket struct{ net.Conn }

func (talkativeSocket) Read([]byte) (int, error) { return 1, nil }

// livenessTest has an idle connection that has just received something.
type livenessTest struct {
	*testing.T
	liveness
	conn route.Conn
}

func withLiveness(t *testing.T, test func(*livenessTest)) {
	synctest.Test(t, func(t *testing.T) {
		l := &livenessTest{T: t}
		defer l.reset()
		_, _ = l.conn.Dialed(talkativeSocket{}).Read(nil)
		test(l)
	})
}

// stepAfter lets the time pass, does what the policy does, and reports whether a ping is due.
func (l *livenessTest) stepAfter(wait time.Duration, d doubts) bool {
	time.Sleep(wait)
	wake := new(route.NewSchedule(time.Now()))
	l.observe(time.Now(), &l.conn, wake)
	return l.advance(time.Now(), &l.conn, d, wake)
}

func (l *livenessTest) answerPing() { l.cancel() }

func TestEachNewDoubtCausesOnePing(t *testing.T) {
	for _, d := range []doubts{{ejected: true}, {outage: true}, {someDead: true}} {
		withLiveness(t, func(l *livenessTest) {
			if l.stepAfter(time.Second, doubts{}) || !l.stepAfter(time.Second, d) {
				l.Fatalf("%+v: want no ping before it, and one with it", d)
			}
			if l.answerPing(); l.stepAfter(time.Second, d) {
				l.Errorf("%+v: there is a second ping", d)
			}
		})
	}
}

func TestConnectionIsNotDeadAfterAShortOutage(t *testing.T) {
	withLiveness(t, func(l *livenessTest) {
		outage := doubts{outage: true}
		l.stepAfter(0, outage)
		if l.stepAfter(pingTimeout, outage); !l.unanswered || l.dead {
			l.Errorf("after the timeout, unanswered is %t and dead %t, want only the first", l.unanswered, l.dead)
		}
		if l.stepAfter(pingAfter, outage); !l.dead {
			l.Error("it is not dead after a long silence")
		}
	})
}

// TCP's backoff keeps it silent, and a new connection would work at once.
func TestSilentConnectionIsDeadThoughItsEjectedMemberHasReturned(t *testing.T) {
	withLiveness(t, func(l *livenessTest) {
		l.stepAfter(0, doubts{ejected: true})
		l.stepAfter(pingTimeout/2, doubts{})
		if l.stepAfter(pingTimeout/2, doubts{}); !l.dead {
			l.Error("it is not dead")
		}
	})
}

func TestAnswerSpeaksAgainstTheOthersOnlyIfTheyHaveHadAPingAndTheTime(t *testing.T) {
	for d, allArePinged := range map[doubts]bool{{outage: true}: true, {someDead: true}: true, {ejected: true}: false} {
		withLiveness(t, func(l *livenessTest) {
			l.stepAfter(0, d)
			l.answerPing()
			l.stepAfter(0, d)
			if l.stepAfter(pingTimeout/2, d); !l.witnessSince.IsZero() {
				l.Errorf("%+v: the answer counts too early", d)
			}
			if l.stepAfter(pingTimeout/2, d); l.witnessSince.IsZero() == allArePinged {
				l.Errorf("%+v: the answer counts since %v, want it to count: %t", d, l.witnessSince, allArePinged)
			}
		})
	}
}
