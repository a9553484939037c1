package forward

import (
	"context"
	"fmt"
	"hash/maphash"
	"math"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// A read that needs memory waits outside the picker, so it takes neither a stream nor memory at a member meanwhile.

// assumedCompression is by how much a compressed response is taken to expand if only its compressed size is known.
const assumedCompression = 10

var listSeed = maphash.MakeSeed()

func (u *unaryCall) readKey(ctx context.Context) (*memory.Hold, error) {
	began := time.Now()
	held, needed, err := u.readAtOnce(ctx, memory.OfKey)
	if needed == 0 {
		return held, err
	}
	return u.readInTurn(ctx, needed, began)
}

// list is like readKey, but does not try at once what has just been large.
func (u *unaryCall) list(ctx context.Context, request proto.Message) (*memory.Hold, error) {
	began := time.Now()
	encoded, _ := proto.Marshal(request) // It has just been decoded.
	id := memory.ListID(maphash.Bytes(listSeed, encoded))
	needed, err := u.sizes.Expect(ctx, id)
	if err != nil {
		return nil, status.FromContextError(err).Err()
	}
	if needed <= memory.SmallResponse {
		var held *memory.Hold
		held, needed, err = u.readAtOnce(ctx, memory.OfRange)
		u.sizes.Note(id, max(needed, sizeOf(u.response)))
		if needed == 0 {
			return held, err
		}
	}
	held, err := u.readInTurn(ctx, needed, began)
	if err == nil {
		u.sizes.Note(id, sizeOf(u.response))
	}
	return held, err
}

// readAtOnce sends a read with a limit on its response. If the response exceeds that, it returns only the size that is needed.
func (u *unaryCall) readAtOnce(ctx context.Context, kind memory.ReadKind) (held *memory.Hold, needed int, err error) {
	account := connectionOf(ctx).memory.Account(memory.Calls)
	room := u.memory.BeginRead(account, kind)
	defer u.memory.EndRead(kind)
	limit := max(memory.SmallResponse, min(room/costOf(u.client, 1), math.MaxInt32))
	err = u.attempt(ctx, int(limit))
	switch refused := refusedSize(err); {
	case refused > 0 && u.compresses:
		return nil, refused * assumedCompression, nil
	case refused > 0:
		return nil, refused, nil
	case err == nil && sizeOf(u.response) >= largeResponse:
		return u.memory.Charge(account, costOf(u.client, sizeOf(u.response))), 0, nil
	}
	return nil, 0, err
}

// readInTurn waits for memory, and then sends a read without a limit.
func (u *unaryCall) readInTurn(ctx context.Context, size int, began time.Time) (*memory.Hold, error) {
	held, err := u.reserve(ctx, connectionOf(ctx).memory.Account(memory.Calls), costOf(u.client, size), began)
	if err != nil {
		return nil, err
	}
	if err := u.attempt(ctx, math.MaxInt32); err != nil {
		held.Release()
		return nil, err
	}
	return held, nil
}

// refusedSize returns the size of a response that gRPC has discarded for its limit, or zero. Only the text of the error has it.
// A member's own refusal of a large request has the same text, and fails the repetition too.
func refusedSize(err error) (size int) {
	if status.Code(err) != codes.ResourceExhausted {
		return 0
	}
	for _, format := range []string{"grpc: received message larger than max (%d", "grpc: received message after decompression larger than max %d"} {
		if _, err := fmt.Sscanf(status.Convert(err).Message(), format, &size); err == nil {
			return size
		}
	}
	return 0
}
