// Package tokenrefresh is for the picker, and keeps the tokens that the clients of the gateway use alive at every
// member.
//
// A member extends a simple token only when it sees it. A client with one connection can therefore log in
// once and never again, but behind the gateway the next member would refuse it.
package tokenrefresh

import (
	"context"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// maxRefreshedTokens bounds the memory for what only looks like a token, as etcd accepts any while authentication is off.
const maxRefreshedTokens = 100_000

// Refresher holds the interceptors of one channel. The zero value is ready for use.
type Refresher struct {
	mu     sync.Mutex
	recent map[string]struct{}
}

// Unary is the interceptor for unary calls.
func (r *Refresher) Unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	err := invoke(ctx, method, req, reply, cc, opts...)
	if err == nil && send.RequiredConn(opts) == nil { // Our own reads are no use by the client.
		r.noteUse(ctx, cc)
	}
	return err
}

// Stream is the interceptor for streams. etcd looks at the token for each renewal of a lease.
func (r *Refresher) Stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	s, err := open(ctx, desc, cc, method, opts...)
	if err != nil || method != pb.Lease_LeaseKeepAlive_FullMethodName {
		return s, err
	}
	return renewalStream{s, func() { r.noteUse(ctx, cc) }}, nil
}

type renewalStream struct {
	grpc.ClientStream
	onRenewal func()
}

// RecvMsg implements grpc.ClientStream.
func (s renewalStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil {
		s.onRenewal()
	}
	return err
}

// noteUse shows the token of an answered call to all usable members, with a serializable read at each. It does so only for
// a simple token, and at most once per [token.RefreshInterval] for each.
func (r *Refresher) noteUse(ctx context.Context, cc *grpc.ClientConn) {
	used := token.Of(ctx)
	if _, isSimple := token.ParseSimple(used); !isSimple || !r.claim(used) {
		return
	}
	ctx, cancel := context.WithTimeout(token.With(context.Background(), used), token.RefreshInterval)
	context.AfterFunc(ctx, func() {
		cancel()
		r.release(used)
	})
	go func() {
		read := rpc.QuorumRead()
		read.Serializable = true
		for _, conn := range route.UsableConns(ctx, cc) {
			// Even a read that is denied extends the token.
			go cc.Invoke(ctx, pb.KV_Range_FullMethodName, read, &pb.RangeResponse{}, send.OnConn(conn))
		}
	}()
}

// claim reports whether the token is due, and makes it recent.
func (r *Refresher) claim(token string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, isRecent := r.recent[token]; isRecent || len(r.recent) >= maxRefreshedTokens {
		return false
	}
	if r.recent == nil {
		r.recent = make(map[string]struct{})
	}
	r.recent[token] = struct{}{}
	return true
}

func (r *Refresher) release(token string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.recent, token)
}
