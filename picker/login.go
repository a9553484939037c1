package picker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// firstLoginWait is how long discovery waits for the client's token, which it needs for the member
// list. After that it starts without, because the login may be stuck on a partitioned member.
const firstLoginWait = time.Second

// loginKey is equal for the clients that can share one login, and with it one prober.
type loginKey struct {
	path                  pathID
	endpoints             string
	user, password, token string
}

func (k loginKey) at(endpoints []prober.Endpoint) loginKey {
	k.endpoints = fmt.Sprint(endpoints)
	return k
}

// share returns the login of the clients with this key.
func (k loginKey) share() channelLogin {
	shared := sharedLogins.loadOrStore(k, membership.NewLogin(k.user, k.password))
	if k.token != "" {
		shared.Adopt("", "", k.token)
	}
	return channelLogin{key: k, shared: shared}
}

var (
	sharedLogins weakMap[loginKey, membership.Login]
	// loginCalls holds a *loginCall by channel target while its Authenticate call is in flight.
	// clientv3 gives each client its own target.
	loginCalls sync.Map
)

// loginCall is the Authenticate call of clientv3.New. It carries the client's own credentials, and
// starts the channel's first policy. The application's logins may be for other users.
type loginCall struct {
	request *pb.AuthenticateRequest
	adopter atomic.Pointer[membership.Login] // set by the policy that the call has started
	done    chan struct{}
}

// ownLoginKey marks the context of a login that clientv3 makes at our request, with the client's own credentials.
type ownLoginKey struct{}

// requestedLogins holds the channels on which such a login is in flight.
var requestedLogins sync.Map

// interceptLogin makes an Authenticate call through invoke. The call stack shows whether it is the
// client's own, unless an earlier interceptor has called on from another goroutine. So before any
// other login starts the policy, clientv3 is asked for one.
func interceptLogin(ctx context.Context, cc *grpc.ClientConn, request *pb.AuthenticateRequest, reply any, invoke func() error) error {
	if ctx.Value(ownLoginKey{}) != nil || compat.IsFirstLogin() {
		return offerLogin(cc, request, reply, invoke)
	}
	if cc.GetState() == connectivity.Idle {
		requestOwnLogin(ctx, cc)
	}
	return invoke()
}

// requestOwnLogin waits only for a limited time, because the earlier interceptor may admit one call at a time.
func requestOwnLogin(ctx context.Context, cc *grpc.ClientConn) {
	if _, inFlight := requestedLogins.LoadOrStore(cc, true); inFlight {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, ownLoginKey{}, true), firstLoginWait)
	go func() {
		defer cancel()
		defer requestedLogins.Delete(cc)
		_ = compat.LogIn(ctx, cc) // The login that waits for this one reports any error.
	}()
	<-ctx.Done()
}

// offerLogin makes an Authenticate call through invoke, and offers its result to the channel's policy.
func offerLogin(cc *grpc.ClientConn, request *pb.AuthenticateRequest, reply any, invoke func() error) error {
	c := &loginCall{request: request, done: make(chan struct{})}
	defer close(c.done)
	loginCalls.LoadOrStore(cc.CanonicalTarget(), c)
	defer loginCalls.CompareAndDelete(cc.CanonicalTarget(), c)

	err := invoke()
	adopter := c.adopter.Load()
	response, _ := reply.(*pb.AuthenticateResponse)
	if err == nil {
		adopter.Adopt(request.GetName(), request.GetPassword(), response.GetToken())
	} else if !membership.IsAuthError(err) && !adopter.HasCredentials() {
		// The password is needed if a retry succeeds, or if authentication is enabled later.
		adopter.Adopt(request.GetName(), request.GetPassword(), "")
	}
	return err
}

// channelLogin is the client's own login, for the prober and for discovery.
type channelLogin struct {
	key     loginKey
	shared  *membership.Login // nil if the client has no credentials
	pending <-chan struct{}   // closed when the client's first login has ended; may be nil
	started time.Time
}

// findLogin returns the login of a channel that is being used for the first time.
func findLogin(now time.Time, target string, key loginKey) channelLogin {
	if key.token != "" || key.user != "" {
		return key.share()
	}
	found, ok := loginCalls.Load(target)
	if !ok {
		return channelLogin{}
	}
	c := found.(*loginCall)
	key.user, key.password = c.request.GetName(), c.request.GetPassword()
	shared := sharedLogins.loadOrStore(key, membership.NewLogin("", ""))
	c.adopter.Store(shared)
	return channelLogin{key: key, shared: shared, pending: c.done, started: now}
}

// at returns the login for other endpoints. They may be another cluster's, so the token stays behind.
func (l channelLogin) at(endpoints []prober.Endpoint) channelLogin {
	if key := l.key.at(endpoints); l.shared != nil && key != l.key {
		return key.share()
	}
	return l
}

// isPending reports whether a token is about to arrive.
func (l channelLogin) isPending(wake *schedule.Schedule) bool {
	select {
	case <-l.pending:
		return false
	default:
		return l.pending != nil && !l.shared.HasCredentials() && wake.WakeIfPending(l.started.Add(firstLoginWait))
	}
}
