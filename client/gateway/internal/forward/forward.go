// Package forward is for the gateway's gRPC mode, and provides a gRPC server that passes every call on to one channel.
// It has no failover rule: those are the picker's, which is the channel's policy.
//
// It decodes only the requests that the picker classifies, logins, lease grants, member lists, health checks, response
// headers, and the messages of the streams that the picker moves (method.go). Everything else passes through as bytes.
package forward

import (
	"context"
	"errors"
	"log/slog"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client/gateway/internal/pending"
	"github.com/quorumwise/quorumwise/prober/incident"
)

const (
	// MaxCalls is how many calls and streams a client may have in flight on one connection.
	MaxCalls = 10_000
	// MaxStreams is the limit of HTTP/2, at which clients would wait. It bounds the refusals that they do not read.
	MaxStreams = 2 * MaxCalls
	// MaxHeaderBytes is needed because HPACK headers can expand several thousandfold.
	MaxHeaderBytes = 16 << 10

	// The windows are static, so a client that stops reading costs one StreamWindow for each of its streams, besides the
	// responses that wait for it (unread.go). gRPC frees the window of a connection as data arrives, whoever reads it, so
	// such a client holds up no other.
	StreamWindow, ConnWindow = 256 << 10, 16 << 20

	// readBuffer is small because each client connection keeps its own. Larger frames bypass it.
	readBuffer = 4 << 10
	// writeBuffer is the size of a system call in a large response. A connection holds it only while it writes.
	writeBuffer = 32 << 10
	// workers keep their grown stacks from one call to the next. Further calls get a new goroutine.
	workers = 256
)

// Config says how to forward.
type Config struct {
	Channel         grpc.ClientConnInterface
	MaxRequestBytes int
	Log             *slog.Logger
	// AdvertiseURLs, unless it is empty, replaces the client URLs in the member list.
	AdvertiseURLs []string
	// OnPlainMemberList is called when a client has been told the members' own URLs.
	OnPlainMemberList func(client string)

	// NewServer sets these.
	work                *pending.Work
	health              *healthMonitor
	spent               *spentPool
	maxUnreadBytes      int64 // Tests lower it.
	largeRequestWarning *rate.Sometimes
}

// CallOptions returns the default call options that the channel needs.
func CallOptions() []grpc.CallOption {
	return []grpc.CallOption{grpc.ForceCodecV2(codec{}), grpc.MaxCallRecvMsgSize(math.MaxInt32)}
}

var errTooManyCalls = status.Errorf(codes.ResourceExhausted,
	"quorumwise: the gateway takes %d calls at once on a connection: make fewer, or open more connections", MaxCalls)

// handle passes only pointers down. With copies, the stack of each open stream doubles in size.
func (c *Config) handle(s grpc.ServerStream, name string) error {
	defer c.beginCall(name)()
	m := methodOf(name)
	return m.measure(s, func(_ any, s grpc.ServerStream) error {
		err := c.forward(s, name, m)
		if spent, isSpent := errors.AsType[spentError](err); isSpent {
			return c.holdSpent(s.Context(), spent)
		}
		return err
	})
}

func (c *Config) forward(s grpc.ServerStream, name string, m *method) error {
	client := connectionOf(s.Context())
	open := client.calls.add(name, 1)
	defer client.calls.add(name, -1)
	if open >= manyCalls {
		client.warnOfManyCalls(s.Context(), c.Log)
	}
	if open > MaxCalls {
		c.noteEnd(s.Context(), incident.OtherCall, tooManyCalls)
		return errTooManyCalls
	}
	respondUncompressedOnLoopback(s.Context())
	md, _ := metadata.FromIncomingContext(s.Context())
	ctx := metadata.NewOutgoingContext(s.Context(), callerHeaders(md))
	if isMemberJob(name) {
		if err := c.admitMemberJob(ctx); err != nil {
			return err
		}
	}
	switch {
	case name == pb.Cluster_MemberList_FullMethodName:
		return c.forwardMemberList(ctx, s)
	case name == pb.Auth_Authenticate_FullMethodName:
		return c.forwardLogin(ctx, s, client.logins.Load())
	case name == healthpb.Health_Check_FullMethodName:
		return c.forwardHealthCheck(ctx, s)
	case name == healthpb.Health_Watch_FullMethodName:
		return c.forwardHealthWatch(ctx, s)
	case name == healthpb.Health_List_FullMethodName:
		return c.forwardHealthList(ctx, s)
	case m.unary:
		return c.forwardUnary(ctx, s, name, m.newRequest(), m.newResponse())
	default:
		return c.forwardStream(ctx, s, name, m)
	}
}

// forwardLogin notes the result, but not the password.
func (c *Config) forwardLogin(ctx context.Context, s grpc.ServerStream, seen *logins) error {
	request, response := &pb.AuthenticateRequest{}, &pb.AuthenticateResponse{}
	if err := c.invoke(ctx, s, pb.Auth_Authenticate_FullMethodName, request, response); err != nil {
		seen.noteFailure(err)
		return err
	}
	seen.noteSuccess(login{user: request.GetName(), token: response.GetToken()})
	return s.SendMsg(response)
}

// forwardMemberList keeps the clients that follow the member list on the gateway.
func (c *Config) forwardMemberList(ctx context.Context, s grpc.ServerStream) error {
	list := &pb.MemberListResponse{}
	if err := c.invoke(ctx, s, pb.Cluster_MemberList_FullMethodName, &rawRequest{}, list); err != nil {
		return err
	}
	if len(c.AdvertiseURLs) == 0 {
		c.OnPlainMemberList(connectionOf(ctx).remote.String())
		return s.SendMsg(list)
	}
	for _, member := range list.GetMembers() {
		if len(member.GetClientURLs()) > 0 { // A member that has not started has none.
			member.ClientURLs = c.AdvertiseURLs
		}
	}
	return s.SendMsg(list)
}
