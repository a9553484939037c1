package recipe

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// behindRival returns a store in which the rival holds the lock.
func behindRival() *store {
	s := &store{revision: 1}
	s.put(&pb.PutRequest{Key: []byte(rivalKey)})
	return s
}

// expectResult fails unless the machine ends with the result after exactly so many requests.
func expectResult(t *testing.T, s *store, m Machine, requests int, want Result) {
	t.Helper()
	for i := range requests {
		if result, hasEnded := m.Next().(Result); hasEnded {
			t.Fatalf("the call ends with %v after %d requests, want %d", result, i, requests)
		}
		s.answer(m)
	}
	if got := m.Next(); got != Step(want) {
		t.Fatalf("after %d requests the next step is %#v, want the result %v", requests, got, want)
	}
}

func TestUncontendedLockAndUnlockTakeOneRequestEach(t *testing.T) {
	s, a := &store{revision: 1}, Lock(lockName, ownerLease)
	expectResult(t, s, a, 1, Done)
	if expectResult(t, s, Unlock(ownerKey, a.Revisions()), 1, Done); s.owner.exists() {
		t.Error("the key is left")
	}
}

func TestUnlockWithoutCurrentRevisionsFindsThem(t *testing.T) {
	for _, acquired := range []Revisions{{}, {Create: 1, Mod: 1}} {
		s := &store{revision: 1}
		s.put(&pb.PutRequest{Key: []byte(ownerKey)})
		if expectResult(t, s, Unlock(ownerKey, acquired), 2, Done); s.owner.exists() {
			t.Errorf("with the revisions %v, the key is left", acquired)
		}
	}
}

func TestRepeatedLockKeepsTheValueOfItsKey(t *testing.T) {
	s := &store{revision: 1}
	s.put(&pb.PutRequest{Key: []byte(ownerKey), Value: []byte("owner")})
	if expectResult(t, s, Lock(lockName, ownerLease), 2, Done); s.owner.value != "owner" {
		t.Errorf("the value is %q", s.owner.value)
	}
}

func TestWaiterWatchesTheKeyAheadAndThenReadsOnce(t *testing.T) {
	s, a := behindRival(), Lock(lockName, ownerLease)
	s.answer(a)
	if ahead := a.Next().(Read).After; string(ahead) != rivalKey {
		t.Errorf("the call waits for %s, want %s", ahead, rivalKey)
	}
	s.delete([]byte(rivalKey))
	expectResult(t, s, a, 1, Done)
	if a.Withdrawal() != nil {
		t.Error("a holder would withdraw")
	}
}

func TestAbandonedWaiterLeavesTheQueue(t *testing.T) {
	s, a := behindRival(), Lock(lockName, ownerLease)
	s.answer(a)
	if s.txn(a.Withdrawal()); s.owner.exists() {
		t.Error("the key is left")
	}
}

func TestRepeatedCallKeepsItsPlaceAndSetsItsValue(t *testing.T) {
	s, first, second := behindRival(), Campaign(lockName, ownerLease, "old"), Campaign(lockName, ownerLease, "new")
	s.answer(first)
	place := s.owner.created
	s.answer(second)
	s.answer(second)
	s.txn(first.Withdrawal())
	s.delete([]byte(rivalKey))
	expectResult(t, s, second, 1, Done)
	if s.owner.created != place || second.Revisions().Create != place || s.owner.value != "new" {
		t.Errorf("the key is %+v, want the create revision %d and the new value", s.owner, place)
	}
}

func TestCallThatFindsAWithdrawalUnderWayQueuesAgain(t *testing.T) {
	s, first, second := behindRival(), Lock(lockName, ownerLease), Lock(lockName, ownerLease)
	s.answer(first)
	s.answer(second)
	s.txn(first.Withdrawal())
	s.delete([]byte(rivalKey))
	expectResult(t, s, second, 2, Done)
}

func TestWaiterKeepsAValueThatWasProclaimedMeanwhile(t *testing.T) {
	s, a := behindRival(), Campaign(lockName, ownerLease, "old")
	s.answer(a)
	s.delete([]byte(rivalKey))
	s.put(&pb.PutRequest{Key: []byte(ownerKey), Value: []byte("proclaimed")})
	if expectResult(t, s, a, 2, Done); s.owner.value != "proclaimed" {
		t.Errorf("the value is %q", s.owner.value)
	}
}

func TestWaiterWhoseKeyIsDeletedLosesItsPlace(t *testing.T) {
	s, a := behindRival(), Lock(lockName, ownerLease)
	s.answer(a)
	s.delete([]byte(ownerKey))
	expectResult(t, s, a, 1, PlaceLost)
}

func TestUnlockOutlastsAWriteOfItsKeyButSparesTheNextTurn(t *testing.T) {
	s, own := &store{revision: 1}, &pb.PutRequest{Key: []byte(ownerKey)}
	s.put(own)
	overtaken, outdated := Unlock(ownerKey, Revisions{}), Unlock(ownerKey, Revisions{})
	s.answer(overtaken)
	s.answer(outdated)
	s.put(own)
	if expectResult(t, s, overtaken, 2, Done); s.owner.exists() {
		t.Fatal("the key is left")
	}
	s.put(own)
	if expectResult(t, s, outdated, 1, Done); !s.owner.exists() {
		t.Error("the key of the next turn is deleted")
	}
}

func TestResignSparesAKeyWithAnotherRevision(t *testing.T) {
	s := &store{revision: 1}
	s.put(&pb.PutRequest{Key: []byte(ownerKey)})
	for _, revision := range []int64{0, s.owner.created - 1} {
		if expectResult(t, s, Resign(ownerKey, revision, Revisions{s.owner.created, s.owner.modified}), 2, Done); !s.owner.exists() {
			t.Fatalf("the revision %d deletes the key", revision)
		}
	}
}

func TestWaiterStillWaitsOnlyInItsPlaceAndBehindTheSameKey(t *testing.T) {
	s, a := behindRival(), Lock(lockName, ownerLease)
	s.answer(a)
	read := a.Next().(Read)
	queue := s.read(read.Request).GetKvs()
	own, rival, other := queue[0], queue[1], &mvccpb.KeyValue{Key: []byte("lock/3"), CreateRevision: 1}
	for name, tt := range map[string]struct {
		queue []*mvccpb.KeyValue
		want  bool
	}{
		"nothing has changed":  {queue, true},
		"no key is ahead":      {[]*mvccpb.KeyValue{own}, false},
		"another key is ahead": {[]*mvccpb.KeyValue{own, other}, false},
		"its own key is gone":  {[]*mvccpb.KeyValue{other, rival}, false},
	} {
		if got := read.StillWaits(&pb.RangeResponse{Kvs: tt.queue}); got != tt.want {
			t.Errorf("%s: it still waits: %t, want %t", name, got, tt.want)
		}
	}
}

func TestWaiterWhoseSecondWriteIsOvertakenGoesOnOnlyInItsPlace(t *testing.T) {
	for _, isRecreated := range []bool{false, true} {
		s, a, own := behindRival(), Lock(lockName, ownerLease), &pb.PutRequest{Key: []byte(ownerKey)}
		s.answer(a)
		s.delete([]byte(rivalKey))
		s.put(own)
		s.answer(a)
		requests, want := 2, Done
		if isRecreated {
			s.delete(own.Key)
			requests, want = 1, PlaceLost
		}
		s.put(own)
		expectResult(t, s, a, requests, want)
	}
}

func TestFirstWriteKeepsNoValue(t *testing.T) {
	if Lock(lockName, ownerLease).put().GetRequestPut().GetIgnoreValue() {
		t.Error("etcd would reject the write, because the key does not exist")
	}
}

func TestWriteThatShowsNoQueueEndsTheCall(t *testing.T) {
	a := Lock(lockName, ownerLease)
	if a.OnWrite(&pb.TxnResponse{Succeeded: true}); a.Next() != PlaceLost {
		t.Errorf("the next step is %v", a.Next())
	}
}
