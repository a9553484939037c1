package membership

import (
	"context"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// Logins are rate-limited, because each costs a member about 50 ms of CPU for bcrypt.
const (
	minLoginInterval = time.Second
	maxLoginInterval = 10 * time.Second // Also the interval after a wrong password, which etcd logs.
	loginTimeout     = 15 * time.Second
	loginResetAfter  = time.Minute // After this long without a login, the interval is the minimum again.
)

// Login holds an etcd user's credentials and current token. It is safe for concurrent use, and one Login serves all
// members of a cluster. A nil *Login stands for no credentials.
type Login struct {
	mu             sync.Mutex
	user, password string
	source         PasswordSource // If it is set, it takes the place of password.
	token          string
	waitingSince   time.Time // When the token was first sent after the latest answer to it.
	adopted        bool
	tokenWanted    bool          // etcd has refused a call for lack of a valid token since the latest attempt.
	inFlight       chan struct{} // Closed when the current attempt ends; nil if there is none.
	err            error         // The result of the latest attempt.
	nextAttempt    time.Time
	intervals      backoff.BackOff
}

// NewLogin returns a Login for an etcd user. It makes no call: [Login.Conn] authenticates when etcd first rejects a
// call for lack of a token. If user is empty, the Login has no credentials until [Login.Adopt] is called.
func NewLogin(user, password string) *Login { return &Login{user: user, password: password} }

// Adopt replaces the credentials and the token with those of an Authenticate call that the application has made itself,
// which saves a second such call. If user is empty, the token cannot be renewed and is used until it expires.
func (l *Login) Adopt(user, password, token string) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.user, l.password, l.token, l.err = user, password, token, nil
	l.adopted, l.waitingSince = true, time.Time{}
	l.source = nil
}

// HasCredentials reports whether l has a token, or a user name with which to obtain one.
func (l *Login) HasCredentials() bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.user != "" || l.token != ""
}

// Pending reports whether l was created without a user, and [Login.Adopt] has not been called yet.
func (l *Login) Pending() bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.user == "" && !l.adopted
}

// Renew authenticates through conn in the background, if etcd has rejected a call on a [Login.TokenConn] for lack of a
// valid token. Attempts are rate-limited, and each ends after at most 15 s, or when conn is closed.
func (l *Login) Renew(conn grpc.ClientConnInterface) {
	if l == nil || !l.wantsToken() {
		return
	}
	if request, done := l.beginAttempt(time.Now()); request != nil {
		go l.attempt(context.Background(), conn, request, done)
	}
}

// String returns a fixed text, so that printing a Login reveals neither the password nor the token.
func (l *Login) String() string { return "etcd login" }

func (l *Login) currentToken() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.token
}

// discard forgets a token that etcd has rejected, because etcd logs each use of it.
func (l *Login) discard(token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.token == token {
		l.token, l.tokenWanted = "", true
	}
}

func (l *Login) wantsToken() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tokenWanted
}

// obtainToken returns the current token, and logs in if there is none. Concurrent callers share one attempt. While
// attempts are rate-limited it returns no token, and the error of the latest one if that failed.
func (l *Login) obtainToken(ctx context.Context, conn grpc.ClientConnInterface) (string, error) {
	request, done := l.beginAttempt(time.Now())
	if request != nil {
		go l.attempt(context.WithoutCancel(ctx), conn, request, done)
	}
	if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.token != "" {
		return l.token, nil
	}
	return "", l.err
}

// attempt outlives the deadline of the call that needs it, and ends at the latest when conn is closed. Otherwise a busy
// member would pay for one bcrypt after another, and each result would be thrown away.
func (l *Login) attempt(ctx context.Context, conn grpc.ClientConnInterface, request *pb.AuthenticateRequest, done chan struct{}) {
	source := l.passwordSource()
	if source != nil {
		request.Password = source.Password()
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	resp, err := pb.NewAuthClient(conn).Authenticate(ctx, request)
	l.endAttempt(time.Now(), resp.GetToken(), err)
	close(done)
	// This comes last, because the source may write to a log that blocks.
	if source != nil && is(err, rpctypes.ErrGRPCAuthFailed) {
		source.Rejected()
	}
}

// beginAttempt returns a request if the caller is to log in, and the channel of the attempt that is now in flight.
func (l *Login) beginAttempt(now time.Time) (*pb.AuthenticateRequest, chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.token != "" || l.user == "" {
		return nil, nil
	}
	if l.inFlight != nil || now.Before(l.nextAttempt) {
		return nil, l.inFlight
	}
	l.inFlight = make(chan struct{})
	return &pb.AuthenticateRequest{Name: l.user, Password: l.password}, l.inFlight
}

func (l *Login) endAttempt(now time.Time, token string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight, l.err, l.tokenWanted = nil, err, false
	if err == nil {
		l.token, l.waitingSince = token, time.Time{}
	}
	if now.Sub(l.nextAttempt) > loginResetAfter {
		l.intervals = backoff.NewExponentialBackOff(backoff.WithInitialInterval(minLoginInterval), backoff.WithMultiplier(2),
			backoff.WithMaxInterval(maxLoginInterval), backoff.WithMaxElapsedTime(0))
	}
	interval := l.intervals.NextBackOff()
	if is(err, rpctypes.ErrGRPCAuthFailed) {
		interval = max(interval, maxLoginInterval)
	}
	l.nextAttempt = now.Add(interval)
}
