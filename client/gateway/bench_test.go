package gateway

import (
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
)

// startEchoGateway runs a gateway in its own process, in front of a server that echoes all bytes.
// It returns the process ID, and a function that opens a connection through the gateway.
func startEchoGateway(b *testing.B) (pid int, connect func() net.Conn) {
	member, clients := listenOnLoopback(b), listenOnLoopback(b)
	go func() {
		for conn, err := member.Accept(); err == nil; conn, err = member.Accept() {
			go func() {
				defer conn.Close()
				io.Copy(struct{ io.Writer }{conn}, struct{ io.Reader }{conn}) // The wrappers avoid splice and its descriptors.
			}()
		}
	}()
	cmd := startActivated(b, clients, member.Addr().String(), nil)
	return cmd.Process.Pid, func() net.Conn {
		conn, err := net.Dial("tcp", clients.Addr().String())
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { conn.Close() })
		echo(b, conn, make([]byte, 5000))
		return conn
	}
}

func echo(b *testing.B, conn net.Conn, message []byte) {
	if _, err := conn.Write(message); err != nil {
		b.Fatal(err)
	}
	if _, err := io.ReadFull(conn, message); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkConnections reports the resident memory and the descriptors of a gateway with many open connections.
func BenchmarkConnections(b *testing.B) {
	if runtime.GOOS != "linux" {
		b.Skip("it reads /proc")
	}
	for _, count := range []int{1, 300, 3000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			pid, connect := startEchoGateway(b)
			conns := make([]net.Conn, count)
			for i := range conns {
				conns[i] = connect()
			}
			message := make([]byte, 100)
			for i := 0; b.Loop(); i++ {
				echo(b, conns[i%count], message)
			}
			reportFootprint(b, pid)
		})
	}
}

func reportFootprint(b *testing.B, pid int) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		b.Fatal(err)
	}
	var kibibytes float64
	_, rss, _ := strings.Cut(string(status), "VmRSS:")
	if _, err := fmt.Sscan(rss, &kibibytes); err != nil {
		b.Fatal(err)
	}
	descriptors, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(kibibytes/1024, "RSS-MiB")
	b.ReportMetric(float64(len(descriptors)), "descriptors")
}

func BenchmarkRoundTrip(b *testing.B) {
	for _, size := range []int{100, 3000, 256 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			_, connect := startEchoGateway(b)
			conn, message := connect(), make([]byte, size)
			b.SetBytes(int64(2 * size))
			for b.Loop() {
				echo(b, conn, message)
			}
		})
	}
}
