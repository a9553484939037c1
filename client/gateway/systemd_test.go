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
	"strings"
	"testing"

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
	panic(Run(context.Background(), Config{Endpoints: os.Args[1:], Credentials: insecure.NewCredentials(), Relay: true}))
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

func TestStaleNotifySocketIsOnlyLogged(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", filepath.Join(t.TempDir(), "removed"))
	logged := captureLog(t)
	g := newGateway(Config{Endpoints: three, WaitForDNS: true}, listenOnLoopback(t))
	if err := g.announce(t.Context(), nil); err != nil {
		t.Errorf("the gateway ends with: %v", err)
	}
	g.flushLog()
	if text := logged.String(); !strings.Contains(text, "NOTIFY_SOCKET") || !strings.Contains(text, "listening") {
		t.Errorf("the log says:\n%s", text)
	}
}
