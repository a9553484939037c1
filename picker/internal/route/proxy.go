package route

import (
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// newTokenAttempts is how often a proxy sends a call whose token is refused. The member that has issued
// a token can be one entry ahead of the one that gets the next call, which a client with one connection never sees.
const newTokenAttempts = 4

// ProxyOption marks the calls of a proxy. Its clients are not clientv3, so the policy does what that would.
type ProxyOption struct{ grpc.EmptyCallOption }

// IsProxied reports whether a call has the [ProxyOption].
func IsProxied(opts []grpc.CallOption) bool {
	return slices.ContainsFunc(opts, func(o grpc.CallOption) bool {
		_, ok := o.(ProxyOption)
		return ok
	})
}

// proxyRetries reports whether to repeat a call of a proxy. etcd checks the token before it proposes a write.
func proxyRetries(c *call, err error) bool {
	switch {
	case !c.wasSent():
		return status.Code(err) == codes.Unavailable
	case TokenFaultOf(err.Error()) == TokenUnknown:
		return c.attempt+1 < newTokenAttempts
	}
	return c.kind == read && isTransient(err)
}

// tokenRefuser returns the member that has not known the token of a call, or nil.
func tokenRefuser(c *call, err error) *Conn {
	if member, _ := c.latestSend(); TokenFaultOf(err.Error()) == TokenUnknown {
		return member
	}
	return nil
}
