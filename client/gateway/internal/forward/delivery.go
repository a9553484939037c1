package forward

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

const (
	// largeResponse is the size from which a response may have to wait for the client's flow control, and is counted.
	largeResponse = 16 << 10
	// jsonCopies counts a response that is decoded, and its text in JSON with the room to which that has grown.
	jsonCopies = 3
)

// costOf returns how much memory a response of an encoded size takes until its client has it.
func costOf(client grpc.ServerStream, size int) memory.Bytes {
	if isJSON(client.Context()) {
		return memory.Bytes(size) * jsonCopies
	}
	return memory.Bytes(size)
}

// send passes a response to the client, and charges a large one to its connection until it has been written. held is its
// reservation, or nil.
func (c *Config) send(client grpc.ServerStream, response message, budget *memory.Budget, held *memory.Hold) error {
	raw, err := encode(response)
	if err != nil {
		held.Release()
		return err
	}
	if raw.data.Len() < largeResponse {
		held.Release()
		return client.SendMsg(raw)
	}
	cost := costOf(client, raw.data.Len())
	if budget == c.memory.Streams {
		cost = max(cost, StreamWindow) // While this one waits, the member fills the window behind it.
	}
	if held == nil {
		held = budget.Charge(connectionOf(client.Context()).memory, cost)
	} else {
		held.Resize(cost)
	}
	if isJSON(client.Context()) {
		raw.held = held // Its text has yet to be written, see [BeforeDecode].
		return client.SendMsg(raw)
	}
	return sendUntilWritten(client, raw, held, c.beginDelivery(response))
}

// markerSpace is never written. It only has the capacity without which gRPC would not return a buffer to its pool.
var markerSpace = make([]byte, 0, largeResponse)

// sendUntilWritten releases a response when gRPC has written it. SendMsg only queues a message, so a download can go on long
// after its handler has returned. The only sign of its end is that gRPC frees its buffers. So the response gets an empty buffer
// at its end, whose pool tells us of that.
func sendUntilWritten(client grpc.ServerStream, raw *rawResponse, held *memory.Hold, endWork func()) error {
	release := sync.OnceFunc(func() {
		held.Release()
		endWork()
	})
	// gRPC does not free what is still queued when a connection ends.
	keep := context.AfterFunc(connectionOf(client.Context()).open, release)
	written := func() {
		keep()
		release()
	}
	raw.data = append(raw.data, mem.NewBuffer(new(markerSpace), notifyingPool{onPut: written}))
	held.Deliver()
	err := client.SendMsg(raw)
	if err != nil || client.Context().Err() != nil { // Nor does it free a message whose call has ended just before.
		written()
	}
	return err
}

type notifyingPool struct {
	mem.NopBufferPool
	onPut func()
}

// Put implements mem.BufferPool.
func (p notifyingPool) Put(*[]byte) { p.onPut() }
