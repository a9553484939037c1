package login

import (
	"context"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/picker/internal/weakmap"
)

// ownCall is an Authenticate call that clientv3 makes with the credentials of its Config, normally in clientv3.New. As the
// first call on its channel, it makes gRPC build the policy, which then finds the call with [Find].
//
// The application can call Authenticate too, but possibly for other users, so its credentials are never taken.
type ownCall struct {
	request *pb.AuthenticateRequest
	// recipient is the login that gets the credentials and the token when the call ends. [Find] sets it.
	recipient atomic.Pointer[membership.Login]
	done      chan struct{} // Closed when the call has ended.
}

var (
	// ownCalls holds each *ownCall that is in flight, under the target of its channel. clientv3 gives every client a
	// different target.
	ownCalls sync.Map
	// ownTokens holds [Login.Own] under the same key.
	ownTokens weakmap.Map[string, token.Own]
	// requestingChannels is the set of each *grpc.ClientConn on which a login of [requestOwnCall] is in flight.
	requestingChannels sync.Map
)

// requestedKey is the context key that marks the Authenticate call which clientv3 makes for [requestOwnCall].
type requestedKey struct{}

// Intercept sends an Authenticate call by calling invoke, which has to fill reply. If it is the client's own login, as in
// clientv3.New, checks and discovery get its credentials and token, see [sendOwnCall].
//
// The call stack normally shows whether the call is that of clientv3.New. It does not if an interceptor of the application
// has passed the call on from another goroutine. So before any unrecognized call may start the policy of an idle channel,
// clientv3 is asked for a login that can be recognized by its context.
func Intercept(ctx context.Context, cc *grpc.ClientConn, request *pb.AuthenticateRequest, reply *pb.AuthenticateResponse, invoke func() error) (err error) {
	defer func() { noteOwnToken(cc, request, reply, err) }()
	if ctx.Value(requestedKey{}) != nil || compat.IsFirstLogin() {
		return sendOwnCall(cc, request, reply, invoke)
	}
	if cc.GetState() == connectivity.Idle {
		requestOwnCall(ctx, cc)
	}
	return invoke()
}

// requestOwnCall makes clientv3 log in with its own credentials, and waits for that. The wait is limited, because the
// application's interceptor may admit only one call at a time, and the intercepted call has taken that turn.
func requestOwnCall(ctx context.Context, cc *grpc.ClientConn) {
	if _, inFlight := requestingChannels.LoadOrStore(cc, true); inFlight {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, requestedKey{}, true), firstLoginWait)
	go func() {
		defer cancel()
		defer requestingChannels.Delete(cc)
		_ = compat.LogIn(ctx, cc) // The intercepted call follows this one, and reports any error.
	}()
	<-ctx.Done()
}

// sendOwnCall sends the client's own Authenticate call, and gives the result to the login that the policy has set up for it.
func sendOwnCall(cc *grpc.ClientConn, request *pb.AuthenticateRequest, reply *pb.AuthenticateResponse, invoke func() error) error {
	call := &ownCall{request: request, done: make(chan struct{})}
	defer close(call.done)
	ownCalls.LoadOrStore(cc.CanonicalTarget(), call)
	defer ownCalls.CompareAndDelete(cc.CanonicalTarget(), call)

	err := invoke()
	recipient := call.recipient.Load() // It is nil if no policy has found the call. A nil login ignores Adopt.
	if err == nil {
		recipient.Adopt(request.GetName(), request.GetPassword(), reply.GetToken())
	} else if !membership.IsAuthError(err) && !recipient.HasCredentials() {
		// etcd has not rejected the password. It is needed if a retry succeeds, or if authentication is enabled later.
		recipient.Adopt(request.GetName(), request.GetPassword(), "")
	}
	return err
}

// noteOwnToken records the result of a login if clientv3 is going to use it. An interceptor of the application can hide
// the call stack, so another login of the client's user may be such a one too.
func noteOwnToken(cc *grpc.ClientConn, request *pb.AuthenticateRequest, reply *pb.AuthenticateResponse, err error) {
	own := ownTokens.Load(cc.CanonicalTarget())
	if own == nil || err != nil {
		return
	}
	if isCertain := compat.IsTokenRefresh(); isCertain || request.GetName() == own.User {
		own.OnLogin(reply.GetToken(), isCertain)
	}
}
