package forward

import (
	"context"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// usualChunk is a little more than the size at which etcd aims its chunks by default. It begins with ten keys, and doubles their
// number until it gets there.
const usualChunk = 2 << 20

// fewLists is how many large lists a connection gets even while another leaves hundreds unread.
const fewLists = 8

// forwardChunks passes a streamed list on. Its first chunks need no reservation, so a small list never waits.
func (c *Config) forwardChunks(ctx context.Context, client grpc.ServerStream, member grpc.ClientStream) error {
	began, next := time.Now(), 0
	var err error
	for next <= memory.SmallResponse {
		if next, err = c.forwardChunk(client, member, nil); err != nil {
			return unlessEOF(err)
		}
	}
	admit, open := c.memory.Windows.Admit, &connectionOf(ctx).largeLists
	if open.Add(1) > fewLists {
		admit = c.memory.Windows.AdmitMore
	}
	defer open.Add(-1)
	release, err := c.admit(ctx, admit, StreamWindow)
	if err != nil {
		return err
	}
	defer release()
	var previous *memory.Hold
	for err == nil {
		var held *memory.Hold
		if next > memory.SmallResponse {
			previous.AwaitRelease(ctx)
			if held, err = c.reserve(ctx, c.memory.Streams, memory.Bytes(next), began); err != nil {
				return err
			}
		}
		next, err = c.forwardChunk(client, member, held)
		previous = held
	}
	return unlessEOF(err)
}

// forwardChunk takes the reservation for one chunk, or nil. It returns how large the next one may be.
func (c *Config) forwardChunk(client grpc.ServerStream, member grpc.ClientStream, held *memory.Hold) (next int, err error) {
	chunk := &rawResponse{}
	if err := member.RecvMsg(chunk); err != nil {
		held.Release()
		return 0, err
	}
	if size, isLast := chunk.data.Len(), chunk.ChunkHeader() != nil; !isLast {
		next = max(size, min(2*size, usualChunk))
	}
	return next, c.send(client, chunk, c.memory.Streams, held)
}

func unlessEOF(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}
