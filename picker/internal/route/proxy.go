package route

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ProxyOption marks the calls of a proxy. Its clients are not clientv3, so the policy does what that would.
type ProxyOption struct{ grpc.EmptyCallOption }

// IsProxied reports whether a call has the [ProxyOption].
func IsProxied(opts []grpc.CallOption) bool {
	return slices.ContainsFunc(opts, func(o grpc.CallOption) bool {
		_, ok := o.(ProxyOption)
		return ok
	})
}

// Caller is a call option with what a proxy knows about its client. A proxy keeps no
// passwords, but it sees the logins on the client's connection.
type Caller interface {
	// UserOf returns the user whose login has returned the token, or "".
	UserOf(token string) string
	// NewestToken returns the token from the latest login of the user, or "".
	NewestToken(user string) string
	// CanLogIn reports whether the latest login has succeeded.
	CanLogIn() bool
	// Stopping ends when the proxy begins to shut down.
	Stopping() context.Context
}

// CallerOf returns nil if the call is not that of a proxy.
func CallerOf(opts []grpc.CallOption) Caller {
	for _, o := range opts {
		if caller, ok := o.(Caller); ok {
			return caller
		}
	}
	if IsProxied(opts) {
		return UnknownCaller{}
	}
	return nil
}

// UnknownCaller is the client of a proxy that tells nothing about it.
type UnknownCaller struct{}

func (UnknownCaller) UserOf(string) string      { return "" }
func (UnknownCaller) NewestToken(string) string { return "" }
func (UnknownCaller) CanLogIn() bool            { return false }
func (UnknownCaller) Stopping() context.Context { return context.Background() }

// proxyRetries reports whether to repeat a call of a proxy.
func proxyRetries(c *call, err error) bool {
	if !c.wasSent() {
		return status.Code(err) == codes.Unavailable
	}
	return c.kind == read && isTransient(err) && !c.hasTimedOut()
}

// hasTimedOut reports whether a call without a deadline has had all of etcd's request timeout at one member.
func (c *call) hasTimedOut() bool {
	_, hasDeadline := c.Deadline()
	_, placed := c.latestSend()
	return !hasDeadline && time.Since(placed.started) >= retryLimit
}
