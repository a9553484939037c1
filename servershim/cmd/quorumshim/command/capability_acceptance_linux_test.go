//go:build acceptance

package command

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// This test starts a child process with fewer capabilities.

// The unit has NoNewPrivileges, so a capability of the program file is not granted. The shim has to say so while
// the cluster is still healthy, and name a remedy that works there.
func TestShimWithoutCapabilityWarnsAtStart(t *testing.T) {
	const inChild = "TEST_WITHOUT_CAPABILITIES"
	if os.Getenv(inChild) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), inChild+"=1")
		dropNetAdmin(t)
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	member, metrics := startStubMembers(t, 1)[0], "127.0.0.1:"+testport.Free(t)
	log, stop := start(t, "serve", "--etcd-endpoint", member.address, "--listen", "127.0.0.1:"+testport.Free(t), "--metrics-listen", metrics, "--drain-time=0")
	awaitPage(t, "http://"+metrics+"/metrics", "quorumshim_serving 1", `quorumshim_unprotected{cause="late_writes"} 1`)
	stop()
	want := regexp.MustCompile(`WARN .*late writes are not dropped.* cause=late_writes .*AmbientCapabilities=CAP_NET_ADMIN`)
	if !want.MatchString(log.String()) {
		t.Errorf("the log has no line %s:\n%s", want, log.String())
	}
}

// dropNetAdmin denies CAP_NET_ADMIN to the processes that this goroutine starts, even as root. The change applies only
// to the current thread, which stays locked so that it ends with the goroutine.
func dropNetAdmin(t *testing.T) {
	t.Helper()
	runtime.LockOSThread()
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		t.Fatal(err)
	}
	sets[0].Effective &^= 1 << unix.CAP_NET_ADMIN
	sets[0].Permitted &^= 1 << unix.CAP_NET_ADMIN
	if err := unix.Capset(&header, &sets[0]); err != nil {
		t.Fatal(err)
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
}
