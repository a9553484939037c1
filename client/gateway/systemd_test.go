package gateway

import (
	"context"
	"flag"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/client/gateway/internal/testdns"
)

// TestMain also is the gateway that a test starts as systemd would. It shows the default log only with -v, because the
// lines of the tests that pass would bury a finding.
func TestMain(m *testing.M) {
	if os.Getenv("LISTEN_FDS") == "" {
		testdns.Install()
		if flag.Parse(); !testing.Verbose() {
			log.SetOutput(io.Discard) // The default slog handler writes there too, and a test can still capture it.
		}
		os.Exit(m.Run())
	}
	panic(Run(context.Background(), Config{Endpoints: os.Args[1:], Credentials: insecure.NewCredentials()}))
}

func listenOnLoopback(t testing.TB) *net.TCPListener {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lis.Close() })
	return lis.(*net.TCPListener)
}

// startActivated starts a gateway process and hands it the socket, as systemd does.
func startActivated(t testing.TB, clients *net.TCPListener, member string, log io.Writer) *exec.Cmd {
	socket, err := clients.File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	cmd := exec.Command("sh", "-c", `LISTEN_PID=$$ exec "$0" "$@"`, os.Args[0], member)
	cmd.Env = append(os.Environ(), "LISTEN_FDS=1")
	cmd.ExtraFiles, cmd.Stderr = []*os.File{socket}, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return cmd
}

// A client that came before the gateway is served, and systemd is told.
func TestSocketOfSystemd(t *testing.T) {
	member, clients := listenOnLoopback(t), listenOnLoopback(t)
	notify, err := net.ListenPacket("unixgram", filepath.Join(t.TempDir(), "notify"))
	if err != nil {
		t.Fatal(err)
	}
	defer notify.Close()
	client, err := net.Dial("tcp", clients.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	t.Setenv("NOTIFY_SOCKET", notify.LocalAddr().String())
	startActivated(t, clients, member.Addr().String(), t.Output())
	ready := make([]byte, 100)
	notify.SetDeadline(time.Now().Add(20 * time.Second))
	if n, _, err := notify.ReadFrom(ready); string(ready[:n]) != "READY=1" {
		t.Errorf("systemd is told %q %v", ready[:n], err)
	}
	go func() {
		for conn, err := member.Accept(); err == nil; conn, err = member.Accept() {
			io.WriteString(conn, "hello")
		}
	}()
	said := make([]byte, 5)
	client.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.ReadFull(client, said); err != nil || string(said) != "hello" {
		t.Errorf("the client reads %q %v, want the member", said, err)
	}
}
