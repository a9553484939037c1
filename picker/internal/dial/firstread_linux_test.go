package dial

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/mem"
)

func listenOnLoopback(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

// countingPool counts the buffers that have not been put back.
type countingPool struct {
	mem.NopBufferPool
	taken int
}

func (p *countingPool) Get(size int) *[]byte {
	p.taken++
	return p.NopBufferPool.Get(size)
}

func (p *countingPool) Put(*[]byte) { p.taken-- }

func TestReadOnReadyReturnsTheBytesAndThenHowTheConnectionHasEnded(t *testing.T) {
	for want, end := range map[error]func(ours, theirs *net.TCPConn) error{
		io.EOF:             func(_, theirs *net.TCPConn) error { return theirs.Close() },
		syscall.ECONNRESET: func(_, theirs *net.TCPConn) error { return errors.Join(theirs.SetLinger(0), theirs.Close()) },
		net.ErrClosed:      func(ours, _ *net.TCPConn) error { return ours.Close() },
	} {
		listener := listenOnLoopback(t)
		ours, dialErr := net.Dial("tcp", listener.Addr().String())
		theirs, acceptErr := listener.Accept()
		if err := errors.Join(dialErr, acceptErr); err != nil {
			t.Fatal(err)
		}
		defer ours.Close()
		defer theirs.Close()
		var seen []string
		conn, pool := OnFirstRead(ours, func(p []byte) { seen = append(seen, string(p)) }).(*readyConn), &countingPool{}

		for _, sent := range []string{"a", "b"} {
			go io.WriteString(theirs, sent)
			buffer, count, err := conn.ReadOnReady(16, pool)
			if err != nil || string((*buffer)[:count]) != sent {
				t.Fatalf("got %d bytes and %v, want %q", count, err, sent)
			}
			pool.Put(buffer)
		}
		go end(ours.(*net.TCPConn), theirs.(*net.TCPConn))
		if _, count, err := conn.ReadOnReady(16, pool); count != 0 || !errors.Is(err, want) {
			t.Errorf("got %d bytes and %v, want %v", count, err, want)
		}
		if !slices.Equal(seen, []string{"a"}) || pool.taken != 0 {
			t.Errorf("the function has seen %q, and %d buffers are missing", seen, pool.taken)
		}
	}
}

// withoutRead fails the reads that need a buffer beforehand.
type withoutRead struct{ *readyConn }

func (withoutRead) Read([]byte) (int, error) { return 0, errors.New("gRPC has not used ReadOnReady") }

func TestGRPCKeepsNoBufferForAnIdleConnection(t *testing.T) {
	listener, server := listenOnLoopback(t), grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	defer server.Stop()
	dialer := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return withoutRead{OnFirstRead(conn, func([]byte) {}).(*readyConn)}, nil
	}
	channel, err := grpc.NewClient(listener.Addr().String(), grpc.WithContextDialer(dialer), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer channel.Close()
	if _, err := healthpb.NewHealthClient(channel).Check(t.Context(), &healthpb.HealthCheckRequest{}); err != nil {
		t.Error(err)
	}
}
