// Package login is for the picker, and gives the prober and discovery the credentials of the client that they work for.
//
// With authentication, etcd can require a token for the member list and for Status. But the picker is installed through
// dial options, which cannot see the user and the password in clientv3.Config. So this package intercepts the
// Authenticate call that clientv3.New makes, and takes the credentials and the token from it. That also saves a second
// login, which would cost the member another bcrypt.
//
//	login.go      the login of one channel, and which channels share it
//	intercept.go  how the client's own Authenticate call is told from those of the application
//	share.go      how the concurrent logins of a client share one call
//	path.go       which channels connect in the same way
package login

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/picker/internal/weakmap"
	"github.com/quorumwise/quorumwise/prober"
)

// firstLoginWait is how long discovery waits for the client's first token, which it needs to read the member list. After
// that it starts without a token, because the Authenticate call may be stuck on a partitioned member.
const firstLoginWait = time.Second

// Credentials are a user with a password, or a fixed token.
type Credentials struct {
	User, Password, Token string
	// source is nil if the password is fixed. It is a pointer because Credentials are part of a map's key, and the
	// application's type need not be comparable.
	source *membership.PasswordSource
}

// OfUser returns the credentials of a user. The source may be nil.
func OfUser(user, password string, source membership.PasswordSource) Credentials {
	c := Credentials{User: user, Password: password}
	if source != nil {
		c.source = &source
	}
	return c
}

// shareKey is equal for the channels that may share one login. Sharing the login also lets them share one prober.
type shareKey struct {
	Credentials
	path      Path
	endpoints string // The list is formatted as text, because a slice cannot be part of a map's key.
}

// sharedLogins holds the logins of all channels in the process.
var sharedLogins weakmap.Map[shareKey, membership.Login]

func (k shareKey) withEndpoints(endpoints []prober.Endpoint) shareKey {
	k.endpoints = fmt.Sprint(endpoints)
	return k
}

// login returns the login that all channels with this key share, and creates it for the first of them.
func (k shareKey) login() Login {
	created := membership.NewLogin(k.User, k.Password)
	if k.source != nil {
		created.WithPasswordSource(*k.source)
	}
	shared := sharedLogins.LoadOrStore(k, created)
	if k.Token != "" {
		shared.Adopt("", "", k.Token)
	}
	return Login{Shared: shared, key: k}
}

// Login is the login of one channel. The zero value is that of a client without credentials.
type Login struct {
	// Shared holds the token, and logs in again when etcd rejects it. It is nil if the client has no credentials.
	Shared *membership.Login
	key    shareKey
	// Own follows the token of the application's calls. It is nil unless clientv3 logs in. A fixed token could be
	// replaced without our seeing it.
	Own *token.Own

	// firstCallDone is closed when the Authenticate call of clientv3.New has ended, and firstCallSeen is when [Find] found
	// that call. Both are zero if the credentials were configured instead.
	firstCallDone <-chan struct{}
	firstCallSeen time.Time
}

// Find returns the login of a channel that is being used for the first time. It uses the configured credentials if there
// are any. Otherwise it uses those of the client's own Authenticate call, if one is in flight on the channel with this target.
func Find(now time.Time, target string, configured Credentials, path Path, endpoints []prober.Endpoint) Login {
	key := shareKey{Credentials: configured, path: path}.withEndpoints(endpoints)
	if key.Token != "" || key.User != "" {
		return key.login()
	}
	found, ok := ownCalls.Load(target)
	if !ok {
		return Login{}
	}
	call := found.(*ownCall)
	key.User, key.Password = call.request.GetName(), call.request.GetPassword()
	// The login starts empty, so that the prober does not log in beside the client. The call fills it when it ends.
	shared := sharedLogins.LoadOrStore(key, membership.NewLogin("", ""))
	call.recipient.Store(shared)
	own := ownTokens.LoadOrStore(target, &token.Own{User: key.User})
	return Login{Shared: shared, key: key, Own: own, firstCallDone: call.done, firstCallSeen: now}
}

// OfTargeted returns the login of a channel of clientv3's Dial. That makes no checks, but has the token of its client.
func OfTargeted(target string) Login { return Login{Own: ownTokens.Load(target)} }

// WithEndpoints returns the login to use after the client's endpoints have changed. The new endpoints may belong to another
// cluster, so they get the credentials, but not a token that came from a login.
func (l Login) WithEndpoints(endpoints []prober.Endpoint) Login {
	if key := l.key.withEndpoints(endpoints); l.Shared != nil && key != l.key {
		next := key.login()
		next.Own = l.Own
		return next
	}
	return l
}

// Token returns the token that clientv3 adds to the application's calls, or "". The gateway has none.
func (l Login) Token() string {
	if l.Own == nil {
		return l.key.Token
	}
	current, _ := l.Own.OfCall(context.Background())
	return current
}

// AwaitsToken reports whether the client's first token is about to arrive, so that discovery should wait for it. If so,
// the returned channel is closed when the Authenticate call ends, and a step is scheduled for the end of the wait.
func (l Login) AwaitsToken(wake *schedule.Schedule) (callDone <-chan struct{}, awaits bool) {
	select {
	case <-l.firstCallDone:
		return nil, false
	default:
		isInFlight := l.firstCallDone != nil && !l.Shared.HasCredentials()
		return l.firstCallDone, isInFlight && wake.WakeIfPending(l.firstCallSeen.Add(firstLoginWait))
	}
}
