package route

import (
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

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
