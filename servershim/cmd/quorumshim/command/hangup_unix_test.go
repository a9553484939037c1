//go:build unix

package command

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

func init() {
	if os.Getenv(childVariable) != "" {
		os.Exit(Run(os.Args[1:]))
	}
}

// child is a process of quorumshim.
type child struct {
	*exec.Cmd
	t   *testing.T
	log *output
}

// startChild runs a shell command first, which can change how signals are handled.
func startChild(t *testing.T, prelude string, args ...string) child {
	// A child would inherit that SIGHUP is ignored, as it is under nohup, but not that it is caught.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-c", prelude + `; exec "$0" "$@"`, os.Args[0]}, args...)...)
	c := child{Cmd: cmd, t: t, log: new(output)}
	c.Env = append(os.Environ(), childVariable+"=1")
	c.Stderr = c.log
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c child) send(s syscall.Signal) {
	if err := c.Process.Signal(s); err != nil {
		c.t.Fatalf("%v:\n%s", err, c.log)
	}
}

func (c child) expectEnd(want string) {
	c.t.Helper()
	defer time.AfterFunc(eventTimeout, func() { c.Process.Kill() }).Stop()
	_ = c.Wait() // The state says more.
	if got := c.ProcessState.String(); got != want {
		c.t.Errorf("the process has ended with %q, want %q:\n%s", got, want, c.log)
	}
}

func startGatewayChild(t *testing.T, prelude string) child {
	c := startChild(t, prelude, "gateway", "--grpc", "--listen-addr", "127.0.0.1:0", "--endpoints", listen(t, "", "", nil))
	says(t, c.log, "listening")
	return c
}

func TestHangupStopsTheGatewayGracefully(t *testing.T) {
	c := startGatewayChild(t, "true")
	c.send(syscall.SIGHUP)
	c.expectEnd("exit status 0")
	says(t, c.log, "stopping")
}

func TestHangupThatEndsTheReaderOfTheLogIsGracefulToo(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "log")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	// grep ends at the first match, and the subshell then tells the test. It waits for the last line of the start, which
	// says that the fake has no member list. Any line between its end and the signal would end the process.
	c := startGatewayChild(t, "(grep -q discovery_failed '"+pipe+"'; echo listening >&2) & exec 2>'"+pipe+"'")
	c.send(syscall.SIGHUP)
	c.expectEnd("exit status 0")
}

func TestIgnoredHangupStopsNothing(t *testing.T) {
	c := startGatewayChild(t, "trap '' HUP")
	c.send(syscall.SIGHUP)
	time.Sleep(100 * time.Millisecond)
	if strings.Contains(c.log.String(), "stopping") {
		t.Errorf("the gateway stops:\n%s", c.log)
	}
	c.send(syscall.SIGTERM)
	c.expectEnd("exit status 0")
}

func TestHangupDrainsTheShimUntilAnotherSignalEndsIt(t *testing.T) {
	c := startChild(t, "true", "serve", "--etcd-endpoint", listen(t, "", "", nil), "--listen", "127.0.0.1:"+testport.Free(t), "--drain-time", "1h")
	says(t, c.log, "listening")
	says(t, c.log, "quorum=true")
	c.send(syscall.SIGHUP)
	says(t, c.log, "drain_started")
	c.send(syscall.SIGHUP) // A terminal that closes can send two.
	time.Sleep(100 * time.Millisecond)
	c.send(syscall.SIGTERM)
	c.expectEnd("signal: terminated")
}

func TestOnlyServicesCatchHangup(t *testing.T) {
	for args, want := range map[string]bool{"serve": true, "gateway start --grpc": true, "status": false, "drain -- serve": false, "": false} {
		if got := isService(newCommand(), strings.Split(args, " ")); got != want {
			t.Errorf("%q: got %v, want %v", args, got, want)
		}
	}
}
