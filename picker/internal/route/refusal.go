package route

import (
	"context"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/prober"
)

// TokenOf returns the token that etcd will find in the metadata of a call, or "".
func TokenOf(ctx context.Context) string {
	for _, header := range []string{rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger} {
		if values := metadata.ValueFromOutgoingContext(ctx, header); len(values) > 0 {
			return strings.TrimPrefix(values[0], "Bearer ")
		}
	}
	return ""
}

// WithToken replaces the token in the metadata of a call. etcd prefers this header to the other.
func WithToken(ctx context.Context, token string) context.Context {
	md, _ := metadata.FromOutgoingContext(ctx)
	md = metadata.Join(md)
	md.Set(rpctypes.TokenFieldNameGRPC, token)
	return metadata.NewOutgoingContext(ctx, md)
}

// TokenFault is what a member has found wrong with the token of a call or watch.
type TokenFault int

const (
	// TokenNotAtFault means that there was no refusal, or that a login would not help.
	TokenNotAtFault TokenFault = iota
	// TokenUnknown means that this member does not know the token. Another one may, and so may this one in a moment.
	TokenUnknown
	// TokenUseless means that no member accepts it: users or roles have changed since the JWT was issued, or there
	// is none although authentication has been enabled.
	TokenUseless
)

// TokenFaultOf takes the text of an error, or the reason for which a watch was refused.
func TokenFaultOf(reason string) TokenFault {
	is := func(known error) bool { return strings.Contains(reason, known.Error()) }
	switch {
	case is(rpctypes.ErrInvalidAuthToken):
		return TokenUnknown
	case is(rpctypes.ErrAuthOldRevision), is(rpctypes.ErrUserEmpty):
		return TokenUseless
	}
	return TokenNotAtFault
}

// hidesRefusal reports whether another member should get a call whose token one member has not known. A clientv3
// that has a password is told instead: it logs in and repeats the call, and all members know its new token.
func hidesRefusal(ctx context.Context, caller Caller, err error) bool {
	logsIn := compat.IsProxiedClientv3(ctx) && caller.CanLogIn() && caller.UserOf(TokenOf(ctx)) != ""
	return TokenFaultOf(err.Error()) == TokenUnknown && !logsIn
}

// Refusers are the members that have not known the token of a call or stream. A member forgets simple tokens
// when it restarts, and lets them expire by itself. It checks the token before it does anything else, so what
// it has refused can try each other member once.
type Refusers []*Conn

// refused adds the member of a call to its refusers, and reports whether there is another member to try.
func (c *call) refused(earlier Refusers) (all Refusers, tryAnother bool) {
	conn, _ := c.latestSend()
	if conn == nil || slices.Contains(earlier, conn) {
		return earlier, false
	}
	all = append(slices.Clip(earlier), conn)
	return all, conn.picker.Load().untried(c.request, all) != nil
}

// Refused is for a stream whose token its member has not known. It returns the refusers for the next
// stream, and whether there is a member left for that.
func (s *Stream) Refused(earlier Refusers) (all Refusers, tryAnother bool) {
	return s.call.refused(earlier)
}

// untried returns the best member that has not refused, or nil. A call also tries those that are suspect or
// drain, as one of them may be the last to know the token. A stream would leave them again at once.
func (p *picker) untried(r request, refusers Refusers) *candidate {
	var best *candidate
	for i := range p.all {
		c := &p.all[i]
		usable := slices.ContainsFunc(p.calls, c.is) || !r.reopened() && c.mayStillAnswer()
		isBetter := best == nil || c.rank() < best.rank()
		if usable && isBetter && !slices.Contains(refusers, c.conn) {
			best = c
		}
	}
	return best
}

func (c candidate) is(other candidate) bool { return c.conn == other.conn }

func (c candidate) mayStillAnswer() bool {
	return c.connected() && (c.health.State == prober.Suspect || c.health.Draining)
}

// avoidRefusers replaces the usual choice if that member has refused the call already.
func (p *picker) avoidRefusers(c *call, usual *candidate) *candidate {
	if _, isPinned := p.pinnedMember(c.key); isPinned || !slices.Contains(c.refusers, usual.conn) {
		return usual
	}
	if other := p.untried(c.request, c.refusers); other != nil {
		return other
	}
	return usual
}

// findMemberForWrite sends a barrier ahead of a write that was refused. The token has more often expired than been
// lost, and at a member that fails just then, the write would end with an unknown outcome instead of the refusal.
func findMemberForWrite(ctx context.Context, refusers Refusers, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts []grpc.CallOption) (_ Refusers, found bool) {
	for tryAnother := true; tryAnother; {
		c := newCall(ctx, request{kind: read})
		c.refusers = refusers
		err := invoke(c, pb.KV_Range_FullMethodName, barrierRead(), &pb.RangeResponse{}, cc, opts...)
		c.end(nil)
		if err == nil || passedBarrier(err) && TokenFaultOf(err.Error()) == TokenNotAtFault {
			return refusers, true
		}
		refusers, tryAnother = c.refused(refusers)
	}
	return refusers, false
}
