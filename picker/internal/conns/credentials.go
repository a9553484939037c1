package conns

import (
	"context"
	"maps"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/picker/internal/heldtoken"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// callHook sees each call on one connection before any of it is sent. Per-RPC credentials are gRPC's only hook for that.
// gRPC asks those of a bundle last, and puts the result before the call's metadata, so etcd uses a token that is set here.
type callHook struct {
	next   credentials.PerRPCCredentials // Those of the channel's credentials bundle, or nil.
	guard  *guard                        // Nil if the connection needs no verification.
	tokens *heldtoken.Conn               // Nil if the channel's calls have no token.
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (h callHook) GetRequestMetadata(ctx context.Context, uri ...string) (headers map[string]string, err error) {
	if !h.guard.admits(ctx) {
		return nil, inflight.ErrUnverified
	}
	if h.next != nil {
		if headers, err = h.next.GetRequestMetadata(ctx, uri...); err != nil {
			return nil, err
		}
	}
	substitute, err := h.tokens.BeforeCall(ctx)
	if substitute == "" {
		return headers, err
	}
	changed := make(map[string]string)
	maps.Copy(changed, headers)
	changed[rpctypes.TokenFieldNameGRPC] = substitute
	return changed, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (h callHook) RequireTransportSecurity() bool {
	return h.next != nil && h.next.RequireTransportSecurity()
}

// DetectHeldTokens applies package heldtoken to the subchannels that are opened from now on. own is nil for the gateway.
// Only the first call has an effect.
func (set *Set) DetectHeldTokens(own *token.Own, options send.Options) {
	if creds := &set.connector.creds; creds.tokens == nil {
		creds.tokens = heldtoken.NewDetector(forAnyPeer(context.Background()), own, options) // An identification can be held too.
	}
}
