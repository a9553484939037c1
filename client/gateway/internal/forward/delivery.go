package forward

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
)

// largeResponse is the size from which a response may have to wait for the client's flow control, and is counted.
const largeResponse = 16 << 10

// send passes a response to the client. Until a large one has been written, it counts as unread, and a stop waits for it.
func (c *Config) send(client grpc.ServerStream, response message) error {
	raw, err := encode(response)
	if err != nil {
		return err
	}
	size := int64(raw.data.Len())
	if size < largeResponse || isJSON(client.Context()) { // [CountUnread] counts the text in JSON.
		return client.SendMsg(raw)
	}
	unread := &connectionOf(client.Context()).unreadBytes
	unread.Add(size)
	endDelivery := c.beginDelivery(response)
	return sendAndNotify(client, raw, sync.OnceFunc(func() {
		unread.Add(-size)
		endDelivery()
	}))
}

// markerSpace is never written. It only has the capacity without which gRPC would not return a buffer to its pool.
var markerSpace = make([]byte, 0, largeResponse)

// sendAndNotify calls release, possibly more than once, when gRPC has written a response. SendMsg only queues a message, so a
// download can go on long after its handler has returned. The only sign of its end is that gRPC frees its buffers. So the
// response gets an empty buffer at its end, whose pool tells us of that.
func sendAndNotify(client grpc.ServerStream, raw *rawResponse, release func()) error {
	// gRPC does not free what is still queued when a connection ends.
	keep := context.AfterFunc(connectionOf(client.Context()).open, release)
	written := func() {
		keep()
		release()
	}
	raw.data = append(raw.data, mem.NewBuffer(new(markerSpace), notifyingPool{onPut: written}))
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
