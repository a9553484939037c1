package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// move is member 3 on its way to a new address. A member of another cluster has taken the old one.
type move struct {
	*network
	cli             *clientv3.Client
	moved, stranger *fakemember.Member
}

// duringAMove starts when member 3 has stopped, and its name still resolves to the old address. prepare can change that.
func duringAMove(t *testing.T, prepare func(move), test func(*testing.T, move)) {
	inNetwork(t, func(t *testing.T, n *network) {
		m := move{network: n, cli: n.connect(t, clientv3.Config{Endpoints: []string{"m1:2379", "m2:2379", "m3:2379"}})}
		time.Sleep(10 * time.Second)
		n.Set(func() {
			m.moved, m.stranger = n.add(ours), n.add(foreign)
			m.moved.ID, m.moved.Removed = 3, true // The member list has it already.
			n.Routes["m3:2379"] = []*fakemember.Member{m.stranger}
			prepare(m)
		})
		n.Members[2].Stop()
		test(t, m)
	})
}

func (m move) updateDNS() { m.Set(func() { m.Routes["m3:2379"] = []*fakemember.Member{m.moved} }) }

// expectOnlyOurs reads and writes for a while.
func (m move) expectOnlyOurs(t *testing.T, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		read, readErr := m.cli.Get(ctx, "key", clientv3.WithSerializable())
		_, writeErr := m.cli.Put(ctx, "key", "value")
		cancel()
		if puts := m.stranger.Requests("Put"); errors.Join(readErr, writeErr) != nil || read.Header.ClusterId != ours || puts > 0 {
			t.Fatalf("the read gave %v, %v and the write %v, and the stranger has got %d writes", read, readErr, writeErr, puts)
		}
	}
}

// strangers differ in what their checks show. One that holds our token looks like one without a quorum.
var strangers = map[string]func(move){
	"with a quorum":    func(move) {},
	"without a quorum": func(m move) { m.stranger.CutOff = true },
}

func TestClientReturnsToAMemberWhoseAddressAStrangerHasTaken(t *testing.T) {
	for name, prepare := range strangers {
		t.Run(name, func(t *testing.T) {
			duringAMove(t, prepare, func(t *testing.T, m move) {
				time.Sleep(time.Second)
				m.expectOnlyOurs(t, 30*time.Second)
				m.updateDNS()
				m.expectOnlyOurs(t, 25*time.Second)
				expectAnswers(t, m.cli, localGet, 1, 2, 3)
				expectWarnings(t, m.cli)
			})
		})
	}
}

func TestLossOfAMemberSendsNoCallToAnExcludedCluster(t *testing.T) {
	for name, prepare := range strangers {
		t.Run(name, func(t *testing.T) {
			duringAMove(t, prepare, func(t *testing.T, m move) {
				time.Sleep(time.Minute)
				m.Set(func() { m.Members[1].CutOff = true })
				m.expectOnlyOurs(t, 20*time.Second)
			})
		})
	}
}

// No connection of this client has ever failed, so only the exclusion tells that the one for calls is astray.
func TestClientThatStartsDuringAMoveLeavesTheStranger(t *testing.T) {
	duringAMove(t, func(move) {}, func(t *testing.T, m move) {
		m.cli.Close()
		m.cli = m.connect(t, clientv3.Config{Endpoints: m.cli.Endpoints()})
		time.Sleep(5 * time.Second)
		m.updateDNS()
		m.expectOnlyOurs(t, 25*time.Second)
		expectAnswers(t, m.cli, localGet, 1, 2, 3)
	})
}

// The calls reconnect at once, and the checks only when the next one is due.
func TestCallsLeaveAStrangerThatTheChecksHaveNeverReached(t *testing.T) {
	duringAMove(t, func(move) {}, func(t *testing.T, m move) {
		synctest.Wait()
		m.updateDNS()
		time.Sleep(time.Second)
		m.expectOnlyOurs(t, 25*time.Second)
		expectAnswers(t, m.cli, localGet, 1, 2, 3)
	})
}
