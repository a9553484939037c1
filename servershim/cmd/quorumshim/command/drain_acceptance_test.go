//go:build acceptance

package command

import (
	"errors"
	"net"
	"os/exec"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// This test starts a child process.

func TestAFailedCommandTellsWhetherTheMemberIsBack(t *testing.T) {
	var listeners []net.Listener
	var addresses []string
	for range 3 {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners, addresses = append(listeners, lis), append(addresses, lis.Addr().String())
	}
	for i, m := range fakemember.New(addresses...).Members {
		srv := grpc.NewServer()
		defer srv.Stop()
		pb.RegisterClusterServer(srv, m)
		pb.RegisterKVServer(srv, m)
		pb.RegisterMaintenanceServer(srv, m)
		go srv.Serve(listeners[i])
	}
	log := new(output)
	cmd := newCommandWithLongTimeouts(t)
	cmd.SetArgs([]string{"drain", "2", "--endpoints", addresses[0], "--shim-port", testport.Free(t), "--", "sh", "-c", "exit 7"})
	cmd.SetErr(log)
	var failed *exec.ExitError
	if err := cmd.ExecuteContext(t.Context()); !errors.As(err, &failed) || failed.ExitCode() != 7 || !strings.Contains(log.String(), "2 is back") {
		t.Errorf("%v, %s, want exit status 7, and that the member is back", err, log)
	}
}
