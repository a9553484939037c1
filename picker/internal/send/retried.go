package send

import (
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// retryWait is how long clientv3 gets to send a failed call again, before that counts as failed. It waits 25 ms by default.
const retryWait = 200 * time.Millisecond

func (r result) mayBeRetriedByClientv3() bool {
	isLeaseCall := r.method == pb.Lease_LeaseGrant_FullMethodName || r.method == pb.Lease_LeaseRevoke_FullMethodName
	return !r.callerGaveUp && status.Code(r.err) == codes.Unavailable && (r.Kind == rpc.Read || isLeaseCall)
}

// retryableCalls holds back the failures that clientv3 may hide from the application. Its retries look like new calls to us,
// up to a hundred for one Get. Whether it retries depends on options that we cannot see, so we wait and find out.
type retryableCalls struct {
	count   atomic.Int64 // It keeps the lock out of the path of a healthy client's calls.
	mu      sync.Mutex
	waiting map[writeID]retryableCall
}

type retryableCall struct {
	events.Call
	began        time.Time
	timer        *time.Timer
	isFirstRetry bool
}

var retryable = retryableCalls{waiting: make(map[writeID]retryableCall)}

// await reports the failure of a call after retryWait, unless the call is sent again before.
func (r *retryableCalls) await(id writeID, failed events.Call, isFirstRetry bool) {
	note := failed.Prepare()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count.Add(1)
	r.waiting[id] = retryableCall{Call: failed, began: time.Now().Add(-failed.Took), isFirstRetry: isFirstRetry, timer: time.AfterFunc(retryWait, func() {
		if _, isWaiting := r.take(id); isWaiting {
			note()
		}
	})}
}

// onCall sees each call before it is sent, and reports whether it is clientv3's retry of a failed one. It returns when the
// first of those began, or else now.
func (r *retryableCalls) onCall(id writeID, now time.Time) (began time.Time, isRetry bool) {
	if r.count.Load() == 0 {
		return now, false
	}
	failed, isRetry := r.take(id)
	if !isRetry {
		return now, false
	}
	failed.timer.Stop()
	events.Repetition(failed.Latest, failed.Method, failed.Err, returnResult.String(), failed.isFirstRetry)
	failed.IsRetriedByClientv3 = true
	failed.Note()
	return failed.began, true
}

func (r *retryableCalls) take(id writeID) (_ retryableCall, isWaiting bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	failed, isWaiting := r.waiting[id]
	if isWaiting {
		delete(r.waiting, id)
		r.count.Add(-1)
	}
	return failed, isWaiting
}
