package lock

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// These are etcd's errors for a Lock and for a Campaign whose key is gone.
var (
	errSessionExpired = status.Error(codes.Unknown, "mutex: session is expired")
	errNotLeader      = status.Error(codes.Unknown, "election: not leader")
)

// isRejection reports whether etcd has rejected a request, and would do so again. A lost member or connection causes
// the other codes. Unknown is among them, because etcd has no code for the errors of raft. A learner speaks only for itself,
// and gets requests until a new client has found out what it is.
func isRejection(err error) bool {
	switch codeOf(err) {
	case codes.Unavailable, codes.Unknown, codes.Internal, codes.Canceled, codes.DeadlineExceeded:
		return false
	}
	return !rpc.IsFromLearner(err)
}

// isLastingRejection reports whether the caller cannot get past a rejection by logging in or by backing off.
func isLastingRejection(err error) bool {
	isOverload := errors.Is(rpctypes.Error(err), rpctypes.ErrTooManyRequests)
	return isRejection(err) && !isAboutToken(err) && !isOverload
}

// codeOf restores the code of etcd's errors, which grpc-proxy replaces by Unknown. So do some releases for an outdated token.
func codeOf(err error) codes.Code {
	if membership.IsOutdatedToken(err) {
		return status.Code(rpctypes.ErrGRPCAuthOldRevision)
	}
	if named, isEtcds := errors.AsType[rpctypes.EtcdError](rpctypes.Error(err)); isEtcds {
		return named.Code()
	}
	return status.Code(err)
}

// isTransient reports whether another attempt may succeed. "No leader" is an answer that the caller has asked for.
func isTransient(err error) bool {
	return !isRejection(err) && !rpc.IsNoLeader(err) && !errors.Is(err, send.ErrClientClosed)
}

func isAboutToken(err error) bool { return token.FaultOf(err.Error()) != token.NotAtFault }

// errorForCaller returns the error that etcd's own RPC has for a failed request of its recipe. A member makes those
// requests through a client, which keeps the text of etcd's errors but loses their code. Here an error keeps its code if
// that tells the caller to log in or to try again.
func errorForCaller(ctx context.Context, err error) error {
	named, isEtcds := errors.AsType[rpctypes.EtcdError](rpctypes.Error(err))
	switch {
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case isEtcds && isRejection(err) && !isAboutToken(err):
		return status.Error(codes.Unknown, named.Error())
	}
	return err
}
