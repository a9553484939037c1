package forward

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
)

// largeResponse is the size from which a response may have to wait for the client's flow control, and is counted.
const largeResponse = 16 << 10

// markerSpace is never written. It only has the capacity without which gRPC would not return a buffer to its pool.
var markerSpace = make([]byte, 0, largeResponse)

// send passes a response to the client. Until a large one has been written, it counts as unread, and a stop waits for it.
//
// SendMsg only queues a message, so a download can go on long after its handler has returned. The only sign of its end is that
// gRPC frees its buffers. So the response gets an empty buffer at its end, whose pool tells us of that.
func (c *Config) send(s grpc.ServerStream, response message) error {
	raw, err := encode(response)
	if err != nil {
		return err
	}
	size := int64(raw.data.Len())
	if size < largeResponse || isJSON(s.Context()) { // [CountUnread] counts the text in JSON.
		return s.SendMsg(raw)
	}
	client := connectionOf(s.Context())
	client.unreadBytes.Add(size)
	endDelivery := c.beginDelivery(response)
	delivering, written := context.WithCancel(client.open) // gRPC does not free what is still queued when a connection ends.
	context.AfterFunc(delivering, func() {
		client.unreadBytes.Add(-size)
		endDelivery()
	})
	raw.data = append(raw.data, mem.NewBuffer(new(markerSpace), notifyingPool{onPut: written}))
	err = s.SendMsg(raw)
	if err != nil || s.Context().Err() != nil { // Nor does it free a message whose call has ended just before.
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
