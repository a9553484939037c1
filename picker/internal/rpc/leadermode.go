package rpc

import (
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
)

// LeaderMode is what a member without a leader does with a request.
type LeaderMode int

// The modes. LeaderModes is their number.
const (
	AwaitLeader   LeaderMode = iota
	RequireLeader            // It refuses the request, see clientv3.WithRequireLeader.
	LeaderModes
)

// LeaderModeOf reads the metadata of a call.
func LeaderModeOf(ctx context.Context) LeaderMode {
	md, _ := metadata.FromOutgoingContext(ctx)
	if values := md[rpctypes.MetadataRequireLeaderKey]; len(values) > 0 && values[0] == rpctypes.MetadataHasLeader {
		return RequireLeader
	}
	return AwaitLeader
}

// Replace is like [LeaderMode.ApplyTo], for a context that may have another mode already.
func (m LeaderMode) Replace(ctx context.Context) context.Context {
	if LeaderModeOf(ctx) == m {
		return ctx
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	md.Delete(rpctypes.MetadataRequireLeaderKey)
	return m.ApplyTo(metadata.NewOutgoingContext(ctx, md))
}

// ApplyTo returns the context for a call in this mode.
func (m LeaderMode) ApplyTo(ctx context.Context) context.Context {
	if m == RequireLeader {
		return metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	}
	return ctx
}
