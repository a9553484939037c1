package forward

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// This file has the server's part in an outage of all members. outage.go of package gateway explains the whole.

const (
	// outagePoll is how often a channel without a connection is asked whether it has given up.
	outagePoll = 50 * time.Millisecond
	// refusalDelay lets the GOAWAY reach a client before the error of its stream does. Both follow from the same verdict of
	// the picker, and a client that retried at once would otherwise still use its old connection.
	refusalDelay = 6 * outagePoll
)

var errOutage = status.Error(codes.Unavailable, "quorumwise: the gateway is connected to no member of etcd")

// AwaitOutage is for a channel that has lost its last connection. It returns true when the picker stops waiting for a member
// and begins to fail streams, and false if a member is connected or ctx ends before that.
//
// The picker shows that verdict by failing a health check early. The channel's state does not: it stays Connecting for as
// long as one member's host drops packets.
func (s *Server) AwaitOutage(ctx context.Context) bool {
	for sleep(ctx, outagePoll) && s.config.isDisconnected() {
		check, cancel := context.WithTimeout(ctx, outagePoll)
		_, err := checkServing(check, s.config.Channel)
		cancel()
		if s.config.isForLackOfMembers(err) {
			return true
		}
	}
	return false
}

// EndSpentStreams ends the streams that would keep a connection open for ever after its GOAWAY, although they carry nothing.
func (s *Server) EndSpentStreams() {
	for _, stream := range s.config.spent.takeAll() {
		stream.evict(errOutage)
	}
}

// delayRefusal holds back the error of a gRPC stream that has failed in an outage. That also helps on a connection that gets
// no GOAWAY because it carries HTTP too: some clients miss an error that arrives before their first request has left.
func (c *Config) delayRefusal(ctx context.Context, name string, err error) {
	if c.isForLackOfMembers(err) && !methodOf(name).unary {
		sleep(ctx, refusalDelay)
	}
}

func (c *Config) isForLackOfMembers(err error) bool {
	return status.Code(err) == codes.Unavailable && c.isDisconnected()
}

func (c *Config) isDisconnected() bool { return c.IsConnected != nil && !c.IsConnected() }

// sleep reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
