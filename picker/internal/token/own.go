package token

import (
	"context"
	"sync"
	"time"
)

// switchTime is how long clientv3 may go on sending its previous token after we have seen the response to a login.
const switchTime = 100 * time.Millisecond

// Own follows the token that clientv3 adds to all calls of one client. No interceptor can see that header, so the token is
// taken from the responses to the client's logins. It is safe for concurrent use.
type Own struct {
	// User is the name in the client's first login.
	User string

	mu                sync.Mutex // Guards the following.
	current, previous string
	changed           time.Time
	isCertain         bool // current is known to be in use, and has not been rejected.
}

// OnRejection is for a client that is about to log in, whether or not we recognize that call. The receiver may be nil.
func (o *Own) OnRejection() {
	if o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.isCertain = false
	}
}

// OnLogin records a token that the client is about to use. If that is not certain, the application may have fetched the token
// for itself, so it does not replace a certain one.
func (o *Own) OnLogin(value string, isCertain bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isCertain && !isCertain {
		return
	}
	o.isCertain = isCertain
	if value != o.current {
		o.previous, o.current, o.changed = o.current, value, time.Now()
	}
}

// OfCall returns the token of a call that is being sent. Just after a login, it also returns the previous token, which the
// call may have instead. With a nil receiver, it returns the token in the call's metadata.
func (o *Own) OfCall(ctx context.Context) (current, previous string) {
	if o == nil {
		return Of(ctx), ""
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.changed) < switchTime {
		return o.current, o.previous
	}
	return o.current, ""
}
