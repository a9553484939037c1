package membership

import "time"

// etcd's simple token ends with a raft index, and a member that has not reached it waits instead of refusing. After a
// restore, every call with the old token therefore hangs. Only a call without it tells that from an outage.
const (
	// doubtTokenAfter is how long no member has answered a call with the token before that test is made.
	doubtTokenAfter = time.Second
	// The token then has staleTokenWait, plus staleTokenFactor times the latency of the call without it. An overload
	// must not cause logins.
	staleTokenWait   = 500 * time.Millisecond
	staleTokenFactor = 4
)

// callWith makes a call with a token, and has the token discarded if it keeps etcd from answering.
//
// Once the token has had no answer for doubtTokenAfter, the call is first made without it. If etcd refuses that for lack of
// a login, the member does answer. The token is then discarded unless a call with it is answered within staleTokenWait,
// plus staleTokenFactor times the latency of the refusal.
func (l *Login) callWith(token string, invoke func(token string) error) error {
	if token == "" {
		return invoke("")
	}
	began := time.Now()
	if since := l.awaitAnswer(began); began.Sub(since) >= doubtTokenAfter {
		if err := invoke(""); !IsAuthError(err) {
			return err
		}
		time.AfterFunc(staleTokenWait+staleTokenFactor*time.Since(began), func() { l.discardUnanswered(since) })
	}
	err := invoke(token)
	if err == nil || IsAuthError(err) {
		l.answered()
	}
	return err
}

// awaitAnswer records that the token is in use, and returns since when it has had no answer.
func (l *Login) awaitAnswer(now time.Time) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waitingSince.IsZero() {
		l.waitingSince = now
	}
	return l.waitingSince
}

func (l *Login) answered() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waitingSince = time.Time{}
}

// discardUnanswered forgets the token unless it has been answered or replaced since the given time.
func (l *Login) discardUnanswered(since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waitingSince.Equal(since) {
		l.token, l.tokenWanted, l.waitingSince = "", true, time.Time{}
	}
}
