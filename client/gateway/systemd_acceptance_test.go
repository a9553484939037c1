//go:build acceptance

package gateway

import (
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"
)

// This test starts a child process.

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
	notify.SetDeadline(time.Now().Add(time.Minute))
	if n, _, err := notify.ReadFrom(ready); string(ready[:n]) != "READY=1" {
		t.Errorf("systemd is told %q %v", ready[:n], err)
	}
	go func() {
		for conn, err := member.Accept(); err == nil; conn, err = member.Accept() {
			io.WriteString(conn, "hello")
		}
	}()
	said := make([]byte, 5)
	client.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadFull(client, said); err != nil || string(said) != "hello" {
		t.Errorf("the client reads %q %v, want the member", said, err)
	}
}
