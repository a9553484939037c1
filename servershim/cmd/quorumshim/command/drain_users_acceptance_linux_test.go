//go:build acceptance

package command

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// This test starts child processes as other users.

type userID uint32

const (
	rootUser   userID = 0
	daemonUser userID = 1
	nobodyUser userID = 65534
)

// childArguments holds the command line that a child process has to execute.
const childArguments = "TEST_CHILD_ARGUMENTS"

// commandAs returns quorumshim as a process of the user. The test must begin with [executeIfChild].
func commandAs(t *testing.T, user userID, args ...string) *exec.Cmd {
	// Other users may not enter the directory of the test program.
	child := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), childArguments+"="+strings.Join(args, " "))
	child.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(user), Gid: uint32(user)}}
	return child
}

func executeIfChild(t *testing.T) {
	if args := os.Getenv(childArguments); args != "" {
		syscall.Exit(execute(t.Context(), newCommandWithLongTimeouts(t), strings.Fields(args)))
	}
}

func TestOnlyRootAndTheShimsUserMayDrainByDefault(t *testing.T) {
	executeIfChild(t)
	if os.Geteuid() != 0 {
		t.Skip("starting processes as other users needs root")
	}
	members := startStubMembers(t, 3)
	refusal := regexp.MustCompile(`user \d+ .*may not drain.*as root.*--allow-drain`)
	for shimUser, admitted := range map[userID]map[userID]bool{
		rootUser:   {rootUser: true, nobodyUser: false},
		daemonUser: {rootUser: true, daemonUser: true, nobodyUser: false},
	} {
		port, metrics := testport.Free(t), "127.0.0.1:"+testport.Free(t)
		shim := commandAs(t, shimUser, "serve", "--etcd-endpoint", members[1].address, "--listen", "127.0.0.1:"+port, "--metrics-listen", metrics, "--drop-late-writes=false")
		if err := shim.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = shim.Wait() }) // The end of the test's context kills it.
		awaitPage(t, "http://"+metrics+"/metrics", "quorumshim_serving 1")

		for user, want := range admitted {
			out, err := commandAs(t, user, "drain", "m2", "--endpoints", members[0].address, "--shim-port", port, "--drain-time=0", "--", "true").CombinedOutput()
			drained := err == nil && strings.Contains(string(out), "clients to leave m2")
			if drained != want || refusal.Match(out) == want {
				t.Errorf("user %d at the shim of user %d: %v, want a drain: %v\n%s", user, shimUser, err, want, out)
			}
		}
	}
}
