//go:build unix

package command

import (
	"net"
	"os"
	"regexp"
	"syscall"
	"testing"
)

// socketFile returns a listening socket as systemd passes it, and its address.
func socketFile(t *testing.T, network, address string) (*os.File, string) {
	lis, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lis.Close() })
	file, err := lis.(interface{ File() (*os.File, error) }).File()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file, lis.Addr().String()
}

func TestSocketOfSystemdDecidesTheDefaultMode(t *testing.T) {
	t.Chdir(t.TempDir()) // The path of a Unix socket has to be short.
	member := listen(t, "", "", nil)
	for _, tt := range []struct{ network, socket, ignoredFlag, forwards string }{
		{"tcp", "127.0.0.1:0", ":0", "true"},
		{"tcp", ":0", "127.0.0.1:0", "false"},
		{"tcp4", ":0", "127.0.0.1:0", "false"},
		{"unix", "gateway.sock", "127.0.0.1:0", "false"},
	} {
		t.Run(tt.network+" "+tt.socket, func(t *testing.T) {
			socket, address := socketFile(t, tt.network, tt.socket)
			c := startChildWithFiles(t, []*os.File{socket}, "export LISTEN_FDS=1 LISTEN_PID=$$", "gateway", "--endpoints", member, "--listen-addr", tt.ignoredFlag)
			if got := says(t, c.log, "msg=listening address="+regexp.QuoteMeta(address)+" .* grpc=(true|false)")[1]; got != tt.forwards {
				t.Errorf("want grpc=%s in:\n%s", tt.forwards, c.log)
			}
			c.send(syscall.SIGTERM)
			c.expectEnd("exit status 0")
		})
	}
}
