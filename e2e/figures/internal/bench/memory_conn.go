package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// encodedCall is encoded once, so that thousands of calls share the bytes of their request.
type encodedCall struct {
	rawCall
	body []byte
}

func (t transport) encode(call rawCall) (encodedCall, error) {
	marshal := proto.Marshal
	if t == separateJSON {
		marshal = protojson.Marshal
	}
	body, err := marshal(call.request)
	return encodedCall{call, body}, err
}

// rawConn is a connection that counts the keys of responses and does not decode them.
type rawConn interface {
	// send sends the request, and returns the function that reads its responses.
	send(context.Context, encodedCall) (receive func() error, err error)
	io.Closer
}

// dial returns an established connection, which reads from its socket only while the valve is open.
func (t transport) dial(ctx context.Context, address string, v *valve) (rawConn, error) {
	dialSocket := func(ctx context.Context, address string) (net.Conn, error) {
		socket, err := dialTCP(ctx, address)
		return valvedConn{socket, v}, err
	}
	if t == separateJSON {
		socket, err := dialSocket(ctx, address)
		return rawJSONConn{socket}, err
	}
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithContextDialer(dialSocket),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithReadBufferSize(4<<10), grpc.WithWriteBufferSize(4<<10),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(countingCodec{}), grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	if err != nil {
		return nil, err
	}
	return rawGRPCConn{conn}, awaitReady(ctx, conn)
}

// valve stops a client from reading its sockets. The zero value is open.
type valve struct{ mu sync.RWMutex }

func (v *valve) shut() { v.mu.Lock() }

func (v *valve) open() { v.mu.Unlock() }

func (v *valve) awaitOpen() {
	v.mu.RLock()
	defer v.mu.RUnlock()
}

type valvedConn struct {
	net.Conn
	valve *valve
}

// Read implements net.Conn.
func (c valvedConn) Read(p []byte) (int, error) {
	c.valve.awaitOpen()
	return c.Conn.Read(p)
}

type rawGRPCConn struct{ *grpc.ClientConn }

func (c rawGRPCConn) send(ctx context.Context, call encodedCall) (func() error, error) {
	stream, err := c.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: call.isWatch}, call.method)
	if err != nil {
		return nil, err
	}
	// After io.EOF, receiving returns the status with which the call was refused.
	if err := stream.SendMsg(call.body); err != nil && err != io.EOF {
		return nil, err
	}
	return func() error {
		keys := &keyCounter{marker: []byte(listPrefix)}
		return call.drain(keys, func() error { return stream.RecvMsg(keys) })
	}, nil
}

// countingCodec sends bytes as they are, and writes responses to a [keyCounter]. gRPC takes no narrower types.
type countingCodec struct{}

// Name implements encoding.CodecV2.
func (countingCodec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (countingCodec) Marshal(body any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(body.([]byte))}, nil
}

// Unmarshal implements encoding.CodecV2.
func (countingCodec) Unmarshal(data mem.BufferSlice, keys any) error {
	for _, buffer := range data {
		keys.(*keyCounter).add(buffer.ReadOnlyData())
	}
	return nil
}

type rawJSONConn struct{ net.Conn }

func (c rawJSONConn) send(ctx context.Context, call encodedCall) (func() error, error) {
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return nil, err
	}
	request, err := http.NewRequest(http.MethodPost, "http://"+c.RemoteAddr().String()+call.path, bytes.NewReader(call.body))
	if err != nil {
		return nil, err
	}
	return func() error { return c.receive(call) }, request.Write(c)
}

func (c rawJSONConn) receive(call encodedCall) error {
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err
	}
	keys := &keyCounter{marker: []byte(`"key":`)}
	chunk := make([]byte, 16<<10)
	return call.drain(keys, func() error {
		n, err := response.Body.Read(chunk)
		keys.add(chunk[:n])
		if err == io.EOF {
			return endOfJSON(response, keys.tail)
		}
		return err
	})
}

// endOfJSON returns the error with which a body ends, or io.EOF. A stream that has begun has the status 200, and its
// error in the last line.
func endOfJSON(response *http.Response, tail []byte) error {
	tail = bytes.TrimSpace(tail)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, tail)
	}
	var last struct {
		Error struct {
			Code    codes.Code
			Message string
		}
	}
	if json.Unmarshal(tail[bytes.LastIndexByte(tail, '\n')+1:], &last) == nil && last.Error.Code != codes.OK {
		return status.Error(last.Error.Code, last.Error.Message)
	}
	return io.EOF
}

// drain reads until the call has ended or the watch has caught up, and checks the number of keys.
func (c rawCall) drain(keys *keyCounter, readMore func() error) error {
	for !c.isWatch || keys.count < c.keys {
		err := readMore()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
	}
	return expectCount("keys", keys.count, c.keys)
}

// awaitReady establishes the connection, so that a measurement does not include its handshake.
func awaitReady(ctx context.Context, conn *grpc.ClientConn) error {
	conn.Connect()
	for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
		if !conn.WaitForStateChange(ctx, state) {
			return fmt.Errorf("connect to %s: %w", conn.Target(), ctx.Err())
		}
	}
	return nil
}
