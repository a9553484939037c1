package lock

import (
	"context"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/teststream"
)

var (
	own, rival = keyOf("name/1", 5, 5), keyOf("name/2", 3, 3)
	created    = &pb.WatchResponse{Created: true}
	deleted    = &pb.WatchResponse{Events: []*mvccpb.Event{{Type: mvccpb.Event_DELETE}}}

	errBroken    = status.Error(codes.Unavailable, "the connection has broken")
	errAbandoned = status.FromContextError(context.Canceled).Err()
)

// acquire begins a Lock or Campaign, whose requests have the same first fields.
func (m *member) acquire(method string) {
	m.begin(method, asMessage(&lockRequest{Name: []byte("name"), Lease: 1}))
}

// queue begins a call that waits behind the rival, and returns its watch.
func (m *member) queue(method string) exchange {
	m.acquire(method)
	m.expect(txn).respond(written(own, rival))
	w := m.expect(watch)
	_ = w.SendMsg(created)
	m.expect(read).respond(queueOf(own, rival))
	return w
}

// wake is like queue, but then reports the rival's deletion. It returns the read of the queue.
func (m *member) wake(method string) exchange {
	_ = m.queue(method).SendMsg(deleted)
	return m.expect(read)
}

func TestOnlyAReadGivesAWaiterTheLock(t *testing.T) {
	withMember(t, func(m *member) {
		m.wake(rpc.LockMethod).respond(queueOf(own, rival))
		_ = m.expect(watch).SendMsg(&pb.WatchResponse{Canceled: true, CompactRevision: 9})
		m.expect(read).respond(queueOf(own))
		if m.expectOutcome(nil); len(m.policy.closingWrites.Take()) > 0 {
			m.Error("closing the client would delete the holder's key")
		}
	})
}

func TestWaiterThatFailsIsToldSo(t *testing.T) {
	for method, placeLost := range map[string]error{rpc.LockMethod: errSessionExpired, rpc.CampaignMethod: errNotLeader} {
		withMember(t, func(m *member) {
			m.wake(method).respond(queueOf())
			m.expectOutcome(placeLost)
			m.expectDeletion(5).respond(&pb.TxnResponse{})

			m.wake(method).fail(rpctypes.ErrGRPCPermissionDenied)
			m.expectOutcome(rpctypes.ErrPermissionDenied)
			m.expectDeletion(5).respond(&pb.TxnResponse{})

			m.wake(method).fail(rpctypes.ErrGRPCInvalidAuthToken)
			m.expectOutcome(rpctypes.ErrGRPCInvalidAuthToken) // The key stays, for the call after the login.
		})
	}
}

func TestWaiterFailsIfCloseHasTakenItsDeletion(t *testing.T) {
	withMember(t, func(m *member) {
		lastRead := m.wake(rpc.LockMethod)
		m.policy.closingWrites.Take()
		lastRead.respond(queueOf(own))
		m.expectOutcome(send.ErrClientClosed)
		m.expectDeletion(5)
	})
}

func TestCloseFindsTheDeletionOfAWaiter(t *testing.T) {
	withMember(t, func(m *member) {
		m.queue(rpc.LockMethod)
		m.channel.Close()
		if m.expectOutcome(send.ErrClientClosed); len(m.policy.closingWrites.Take()) != 1 {
			m.Error("the key stays in the queue")
		}
	})
}

func TestCallThatIsAbandonedDuringItsWriteLeavesTheQueue(t *testing.T) {
	withMember(t, func(m *member) {
		m.acquire(rpc.LockMethod)
		m.expect(txn).respond(compared(keyOf("name/1", 4, 4)))
		write := m.expect(txn)
		m.abandon()
		m.expectOutcome(errAbandoned)
		write.respond(written(keyOf("name/1", 4, 5), rival))
		for range 10 { // The outage is longer than etcd's request timeout.
			m.expectDeletion(5).fail(rpctypes.ErrGRPCTimeout)
		}
		m.expectDeletion(5).respond(&pb.TxnResponse{})
	})
}

// Another call with the same lease may hold the lock under that key.
func TestAbandonedCallSparesAKeyThatWasOldest(t *testing.T) {
	withMember(t, func(m *member) {
		m.acquire(rpc.LockMethod)
		write := m.expect(txn)
		m.abandon()
		m.expectOutcome(errAbandoned)
		write.respond(written(own))
	})
}

func TestAbandonedCallDeletesOnlyAKeyThatItHasCreatedAfterItsRelease(t *testing.T) {
	for name, tt := range map[string]struct {
		released string
		answer   *mvccpb.KeyValue
		deletes  bool
	}{
		"created":            {"name/1", own, true},
		"taken over":         {"name/1", keyOf("name/1", 4, 5), false},
		"another key's turn": {"name/2", own, false},
	} {
		t.Run(name, func(t *testing.T) {
			withMember(t, func(m *member) {
				m.acquire(rpc.LockMethod)
				write := m.expect(txn)
				m.abandon()
				m.expectOutcome(errAbandoned)
				m.begin(rpc.UnlockMethod, asMessage(&unlockRequest{Key: []byte(tt.released)}))
				m.expect(read).respond(queueOf(keyOf(tt.released, 2, 2)))
				release := m.expectDeletion(2)

				write.respond(written(tt.answer)) // This response overtakes that of the Unlock.
				if tt.deletes {
					m.expectDeletion(5).respond(&pb.TxnResponse{Succeeded: true})
				}
				release.respond(&pb.TxnResponse{Succeeded: true})
				m.expectOutcome(nil)
				synctest.Wait() // The goroutine of the abandoned call ends.
				if left := stateOf(m.channel).acquiring; len(left) > 0 {
					m.Errorf("the channel still remembers %v", left)
				}
			})
		})
	}
}

func TestAbandonedCallRepeatsNoWrite(t *testing.T) {
	withMember(t, func(m *member) {
		m.acquire(rpc.LockMethod)
		write := m.expect(txn)
		m.abandon()
		m.expectOutcome(errAbandoned)
		write.fail(status.Error(codes.Unknown, "raft proposal dropped"))
	})
}

// It could otherwise find and delete the key of the caller's next turn.
func TestAbandonedUnlockEndsAtOnce(t *testing.T) {
	withMember(t, func(m *member) {
		m.begin(rpc.UnlockMethod, asMessage(&unlockRequest{Key: own.Key}))
		pending := m.expect(read)
		m.abandon()
		m.expectOutcome(errAbandoned)
		pending.respond(queueOf(own))
	})
}

func TestLockAndUnlockOutlastALostMember(t *testing.T) {
	withMember(t, func(m *member) {
		m.acquire(rpc.LockMethod)
		m.expect(txn).fail(errBroken)
		m.expect(txn).respond(written(own))
		m.expectOutcome(nil)
		m.begin(rpc.UnlockMethod, asMessage(&unlockRequest{Key: own.Key}))
		m.expectDeletion(5).fail(errBroken)
		m.expectDeletion(5).respond(&pb.TxnResponse{Succeeded: true})
		m.expectOutcome(nil)
	})
}

func TestNewCallEndsWhereEtcdsOwnWould(t *testing.T) {
	for err, attempts := range map[error]int{rpctypes.ErrGRPCTimeout: 1, rpctypes.ErrGRPCNoLeader: 1, rpctypes.ErrGRPCNotSupportedForLearner: maxLearnerRefusals} {
		withMember(t, func(m *member) {
			m.policy.inOutage = true
			m.acquire(rpc.LockMethod)
			for range attempts {
				(<-m.requests).fail(err)
			}
			m.expectOutcome(err)
		})
	}
}

// A member that has lost its leader ends the first write with its timeout, while the other members work.
func TestNewCallOutlastsTheTimeoutOfOneMember(t *testing.T) {
	withMember(t, func(m *member) {
		m.acquire(rpc.LockMethod)
		m.expect(txn).fail(rpctypes.ErrGRPCTimeout)
		m.expect(txn).respond(written(own))
		m.expectOutcome(nil)
	})
}

// expectWatchOf returns the next request, which must watch the key from now on. A start revision would delay the event.
func (m *member) expectWatchOf(key *mvccpb.KeyValue) exchange {
	m.Helper()
	x := m.expect(watch)
	r := &pb.WatchRequest{}
	_ = x.RecvMsg(r)
	if create := r.GetCreateRequest(); string(create.GetKey()) != string(key.Key) || create.GetStartRevision() != 0 {
		m.Fatalf("got %v, want a watch of %s without a start revision", r, key.Key)
	}
	return x
}

func TestWaiterFindsADeletionThatHasPrecededItsWatch(t *testing.T) {
	withMember(t, func(m *member) {
		m.acquire(rpc.LockMethod)
		m.expect(txn).respond(written(own, rival))
		w := m.expectWatchOf(rival) // No read may come before the member has created the watch.
		_ = w.SendMsg(created)
		m.expect(read).respond(queueOf(own))
		m.expectOutcome(nil)
	})
}

func TestWaiterThatMovesWatchesTheKeyThatIsAheadNow(t *testing.T) {
	withMember(t, func(m *member) {
		m.queue(rpc.LockMethod).fail(errBroken)
		_ = m.expectWatchOf(rival).SendMsg(created)
		older := keyOf("name/3", 2, 2)
		m.expect(read).respond(queueOf(own, older))
		m.expectWatchOf(older)
		m.channel.Close()
	})
}

func TestReadWithABorrowedTokenGivesNoWaiterTheLock(t *testing.T) {
	withMember(t, func(m *member) {
		m.caller = teststream.CallerWithNewerToken{}
		first := m.queue(rpc.LockMethod)
		synctest.Wait()
		first.fail(errBroken)
		m.expect(watch).fail(rpctypes.ErrGRPCInvalidAuthToken)
		_ = m.expect(watch).SendMsg(created)
		m.expect(read).respond(queueOf(own))
		m.expect(read).fail(rpctypes.ErrGRPCInvalidAuthToken) // This one has the caller's own token.
		m.expectOutcome(rpctypes.ErrGRPCInvalidAuthToken)
	})
}

// Our recipe would queue inside the namespace, where the proxy's other clients do not.
func TestLockIsLeftToAProxyWithANamespace(t *testing.T) {
	withMember(t, func(m *member) {
		stateOf(m.channel).namespace = namespaceFinding{}
		m.acquire(rpc.LockMethod)
		m.expect(txn).fail(rpctypes.ErrGRPCInvalidAuthToken)
		m.expectOutcome(rpctypes.ErrGRPCInvalidAuthToken)
		for _, probes := range []bool{true, false} {
			if m.acquire(rpc.LockMethod); probes {
				m.expect(txn).respond(&pb.TxnResponse{})
			}
			m.expect(rpc.LockMethod).respond(&headerResponse{})
			m.expectOutcome(nil)
		}
	})
}
