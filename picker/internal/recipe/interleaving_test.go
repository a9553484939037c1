package recipe

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// The owner makes two Lock calls and two Unlock or Resign calls with one lease, each at any time, so that they can overlap.
// A rival queues with etcd's own recipe and deletes its key, as often as it likes. Any call can be abandoned at any point.
// Any write can fail for its caller, who repeats it, and still be applied at any later time.
//
// A request and its response are one step of the model. A response that is late equals a next request that is late, and
// one that is lost equals a failed write that is applied at once.
//
// A Lock that is abandoned before it has queued still gets the answer to its write, at any later time or never. The model then
// withdraws as if an Unlock had begun meanwhile. That includes the runs in which none has, because a withdrawal need not arrive.
const (
	lockCalls, unlockCalls = 2, 2
	// maxFailedWrites bounds the writes that fail and are repeated. Those of abandoned calls come on top.
	maxFailedWrites = 2
	maxLateWrites   = maxFailedWrites + 2*lockCalls + unlockCalls
)

// stage is how far a call has come.
type stage uint8

const (
	notBegun stage = iota
	running
	awaitingLateAnswer
	ended
)

// modelCall is one of the owner's calls. It uses one of the two machines.
type modelCall struct {
	stage       stage
	isUnlock    bool
	acquisition Acquisition
	release     Release
	// metUnlock is set if an Unlock was running at some time since this Lock last wrote its key. That Unlock is meant
	// for the very key that the call returns, so the owner cannot rely on the lock.
	metUnlock bool
}

func (c *modelCall) machine() Machine {
	if c.isUnlock {
		return &c.release
	}
	return &c.acquisition
}

// lateWrite is a write of the owner's key that may still be applied. The zero value stands for none.
type lateWrite struct {
	isPending, deletes bool
	isGuarded          bool
	modRevision        int64 // The guard compares it.
}

func lateWriteOf(r *pb.TxnRequest) lateWrite {
	w := lateWrite{isPending: true, deletes: r.Success[0].GetRequestDeleteRange() != nil, isGuarded: len(r.Compare) > 0}
	if w.isGuarded {
		w.modRevision = r.Compare[0].GetModRevision()
	}
	return w
}

func (w lateWrite) passes(key entry) bool {
	return w.isPending && (!w.isGuarded || w.modRevision == key.modified)
}

// world is one state of the model. It is a value, so a copy is independent.
type world struct {
	store        store
	calls        [lockCalls + unlockCalls]modelCall
	late         [maxLateWrites]lateWrite
	failedWrites uint8
	ownerHolds   bool // A Lock has succeeded, and the owner has begun no Unlock since.
	hasOrphan    bool // An abandoned Lock has learned that it has created the key, and does not withdraw it.
}

// event is what happens in one step of the model.
type event string

const (
	begins                 event = "begins"
	beginsAsResign         event = "begins, as a Resign"
	beginsWithOldRevisions event = "begins, with the revisions of an earlier turn"
	isAnswered             event = "is answered"
	succeeds               event = "succeeds"
	losesItsPlace          event = "loses its place"
	isAbandoned            event = "is abandoned"
	isAnsweredLate         event = "is answered after its caller has left"
	repeatsAWrite          event = "repeats a write that may still arrive"
	latePutArrives         event = "a late put arrives"
	lateDeletionArrives    event = "a late deletion arrives"
	rivalQueues            event = "the rival queues"
	rivalDeletesKey        event = "the rival deletes its key"
)

// noCall is the index for an event that concerns none of the owner's calls.
const noCall = -1

// transition leads from one state to the next.
type transition struct {
	event event
	call  int
	next  world
}

// exploration visits every state that the model can reach.
type exploration struct {
	visited  map[world]bool
	happened map[event]bool
	path     []transition
}

func TestEveryInterleavingHasOneHolder(t *testing.T) {
	t.Parallel()
	e := exploration{visited: map[world]bool{}, happened: map[event]bool{}}
	if fault := e.visit(world{}); fault != "" {
		t.Fatalf("%s, after:\n%s", fault, e.describePath())
	}
	for _, needed := range []event{succeeds, losesItsPlace, isAnsweredLate, latePutArrives, lateDeletionArrives} {
		if !e.happened[needed] {
			t.Errorf("this happens in no interleaving: %s", needed)
		}
	}
	t.Logf("%d states", len(e.visited))
}

// visit returns what is wrong with the first bad state that it finds, and leaves the way there in path.
func (e *exploration) visit(w world) (fault string) {
	if w.normalize(); e.visited[w] {
		return ""
	}
	e.visited[w] = true
	switch {
	case w.ownerHolds && w.store.rival.isAheadOf(w.store.owner):
		return "the lock has two holders"
	case w.ownerHolds && !w.store.owner.exists():
		return "the holder has lost its key, so the next rival makes two holders"
	case w.hasOrphan:
		return "the key of an abandoned call has returned"
	}
	for _, t := range transitions(w) {
		e.happened[t.event], e.path = true, append(e.path, t)
		if fault := e.visit(t.next); fault != "" {
			return fault
		}
		e.path = e.path[:len(e.path)-1]
	}
	return ""
}

func (e *exploration) describePath() string {
	var text strings.Builder
	for _, t := range e.path {
		switch {
		case t.call >= lockCalls:
			fmt.Fprintf(&text, "Unlock %d ", t.call-lockCalls+1)
		case t.call != noCall:
			fmt.Fprintf(&text, "Lock %d ", t.call+1)
		}
		fmt.Fprintln(&text, t.event)
	}
	return text.String()
}

func transitions(w world) []transition {
	all := make([]transition, 0, 12)
	add := func(what event, call int, change func(*world)) {
		all = append(all, transition{what, call, w})
		change(&all[len(all)-1].next)
	}
	for i, c := range w.calls {
		isFirstOfItsKind := i == 0 || i == lockCalls
		mayBegin := c.stage == notBegun && (isFirstOfItsKind || w.calls[i-1].stage != notBegun)
		switch {
		case mayBegin && i < lockCalls:
			add(begins, i, func(w *world) {
				w.calls[i] = modelCall{stage: running, acquisition: *Lock(lockName, ownerLease)}
			})
		case mayBegin:
			// Current revisions need no transition of their own, because they equal a read that is answered at once.
			add(begins, i, func(w *world) { w.beginUnlock(i, Unlock(ownerKey, Revisions{})) })
			add(beginsWithOldRevisions, i, func(w *world) { w.beginUnlock(i, Unlock(ownerKey, Revisions{outdated, outdated})) })
			add(beginsAsResign, i, func(w *world) { w.beginUnlock(i, Resign(ownerKey, w.store.owner.created, Revisions{})) })
		case c.stage == awaitingLateAnswer:
			add(isAnsweredLate, i, func(w *world) { w.answerLate(i) })
		case c.stage == running:
			answered := w
			outcome := answered.answer(i)
			all = append(all, transition{outcome, i, answered})
			add(isAbandoned, i, func(w *world) { w.abandon(i) })
			if write, isWrite := c.machine().Next().(Write); isWrite && w.failedWrites < maxFailedWrites {
				add(repeatsAWrite, i, func(w *world) { w.failedWrites++; w.addLateWrite(write.Request) })
			}
		}
	}
	for i, late := range w.late {
		switch {
		case !late.passes(w.store.owner): // It can just as well never arrive.
		case late.deletes:
			add(lateDeletionArrives, noCall, func(w *world) { w.late[i] = lateWrite{}; w.store.delete([]byte(ownerKey)) })
		default:
			add(latePutArrives, noCall, func(w *world) { w.late[i] = lateWrite{}; w.store.put(&pb.PutRequest{Key: []byte(ownerKey)}) })
		}
	}
	if w.store.rival.exists() {
		add(rivalDeletesKey, noCall, func(w *world) { w.store.delete([]byte(rivalKey)) })
	} else {
		add(rivalQueues, noCall, func(w *world) { w.store.put(&pb.PutRequest{Key: []byte(rivalKey)}) })
	}
	return all
}

// beginUnlock includes the first request, which changes nothing. A delay before it equals a call that begins later.
func (w *world) beginUnlock(i int, machine *Release) {
	w.calls[i], w.ownerHolds = modelCall{stage: running, isUnlock: true, release: *machine}, false
	for j := range lockCalls {
		w.calls[j].metUnlock = w.calls[j].acquisition.HasQueued()
	}
	w.answer(i)
}

// answer has the store answer the next request of a call.
func (w *world) answer(i int) event {
	c, before := &w.calls[i], w.store.revision
	if w.store.answer(c.machine()); w.store.revision != before {
		c.metUnlock = slices.ContainsFunc(w.calls[lockCalls:], func(unlock modelCall) bool { return unlock.stage == running })
	}
	result, hasEnded := c.machine().Next().(Result)
	if !hasEnded {
		return isAnswered
	}
	isReliable := result == Done && !c.isUnlock && !c.metUnlock
	w.ownerHolds, *c = w.ownerHolds || isReliable, modelCall{stage: ended}
	if result == PlaceLost {
		return losesItsPlace
	}
	return succeeds
}

// abandon leaves the write that is on its way, and the withdrawal, to arrive at any time or never.
func (w *world) abandon(i int) {
	c := &w.calls[i]
	if !c.isUnlock && !c.acquisition.HasQueued() {
		c.stage = awaitingLateAnswer
		return
	}
	if write, isWrite := c.machine().Next().(Write); isWrite {
		w.addLateWrite(write.Request)
	}
	if withdrawal := c.acquisition.Withdrawal(); withdrawal != nil {
		w.addLateWrite(withdrawal)
	}
	*c = modelCall{stage: ended}
}

// answerLate applies the write of an abandoned Lock. The call then sends nothing but its withdrawal.
func (w *world) answerLate(i int) {
	a, existed := &w.calls[i].acquisition, w.store.owner.exists()
	w.store.answer(a)
	if withdrawal := cmp.Or(a.Withdrawal(), a.WithdrawalAfterRelease()); withdrawal != nil {
		w.addLateWrite(withdrawal)
	} else {
		w.hasOrphan = !existed && w.store.owner.exists()
	}
	w.calls[i] = modelCall{stage: ended}
}

func (w *world) addLateWrite(r *pb.TxnRequest) {
	w.late[slices.Index(w.late[:], lateWrite{})] = lateWriteOf(r)
}
