// Package token is for the picker, and finds etcd's authentication token in a call. It also tells why a member has
// refused it.
package token

import (
	"context"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/membership"
)

// Of returns the token that etcd will find in the metadata of a call, or "".
func Of(ctx context.Context) string {
	// The gateway asks twice for each call, so the other headers are not copied.
	return membership.TokenOf(metadata.MD{
		rpctypes.TokenFieldNameGRPC:    metadata.ValueFromOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC),
		rpctypes.TokenFieldNameSwagger: metadata.ValueFromOutgoingContext(ctx, rpctypes.TokenFieldNameSwagger),
	})
}

// With replaces the token in the metadata of a call. etcd prefers this header to the other.
func With(ctx context.Context, token string) context.Context {
	md, _ := metadata.FromOutgoingContext(ctx)
	md = metadata.Join(md)
	md.Set(rpctypes.TokenFieldNameGRPC, token)
	return metadata.NewOutgoingContext(ctx, md)
}

// Fault is what a member has found wrong with the token of a call or watch.
type Fault int

const (
	// NotAtFault means that there was no refusal, or that a login would not help.
	NotAtFault Fault = iota
	// Unknown means that this member does not know the token. Another one may, and so may this one in a moment.
	Unknown
	// Useless means that no member accepts it: users or roles have changed since the JWT was issued, or there
	// is none although authentication has been enabled.
	Useless
)

// FaultOf takes the text of an error, or the reason for which a watch was refused.
func FaultOf(reason string) Fault {
	is := func(known error) bool { return strings.Contains(reason, known.Error()) }
	switch {
	case is(rpctypes.ErrInvalidAuthToken):
		return Unknown
	case membership.MentionsOutdatedToken(reason), is(rpctypes.ErrUserEmpty):
		return Useless
	}
	return NotAtFault
}
