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

const (
	// assumedCompression is by how much a compressed response is taken to exceed the size that its refusal names.
	assumedCompression = 10
	// maxReservations ends the repetitions of a list that keeps growing.
	maxReservations = 3
)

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
	needed, err := u.memory.Sizes.Expect(ctx, id)
	if err != nil {
		return nil, status.FromContextError(err).Err()
	}
	if needed <= memory.SmallResponse {
		var held *memory.Hold
		held, needed, err = u.readAtOnce(ctx, memory.OfRange)
		u.memory.Sizes.Note(id, max(needed, sizeOf(u.response)))
		if needed == 0 {
			return held, err
		}
	}
	held, err := u.readInTurn(ctx, needed, began)
	if err == nil {
		u.memory.Sizes.Note(id, sizeOf(u.response))
	}
	return held, err
}

// readAtOnce sends a read with a limit on its response. If the response exceeds that, it returns the size that is needed.
func (u *unaryCall) readAtOnce(ctx context.Context, kind memory.ReadKind) (held *memory.Hold, needed int, err error) {
	client := connectionOf(ctx).memory
	room := u.memory.Calls.BeginRead(client, kind)
	defer u.memory.Calls.EndRead(kind)
	needed, err = u.readUpTo(ctx, max(memory.SmallResponse, room/costOf(u.client, 1)))
	if size := sizeOf(u.response); err == nil && size >= largeResponse {
		held = u.memory.Calls.Charge(client, costOf(u.client, size))
	}
	return held, needed, err
}

// readInTurn waits for memory, and then sends a read. A response that has outgrown its reservation needs another, unless that
// has happened maxReservations times.
func (u *unaryCall) readInTurn(ctx context.Context, size int, began time.Time) (*memory.Hold, error) {
	for reservations := 1; ; reservations++ {
		held, err := u.reserve(ctx, u.memory.Calls, costOf(u.client, size), began)
		if err != nil {
			return nil, err
		}
		limit := memory.Bytes(size + size/2)
		if reservations == maxReservations {
			limit = memory.Unlimited
		}
		if size, err = u.readUpTo(ctx, limit); err == nil {
			return held, nil
		}
		held.Release()
		if size == 0 || limit == memory.Unlimited {
			return nil, err
		}
	}
}

// readUpTo makes one attempt. If its response exceeds the limit, it returns the size that is needed along with the error.
func (u *unaryCall) readUpTo(ctx context.Context, limit memory.Bytes) (needed int, err error) {
	err = u.attempt(ctx, int(min(limit, math.MaxInt32)))
	if u.compresses {
		return refusedSize(err) * assumedCompression, err
	}
	return refusedSize(err), err
}

// refusedSize returns the size of a response that gRPC has discarded for its limit, or zero. Only the text of the error has it.
// A member refuses a large request with the same text. Such a read is repeated in vain, and then returns that error.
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
