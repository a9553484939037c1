//go:build acceptance

package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func TestDiskThatHangs(t *testing.T) {
	t.Parallel()
	c := start(t, Config{Network: network(t, NewHosts), Disks: true})
	leader, follower := roleOf(t, c)
	hang := func() {
		if err := follower.HangDisk(); err != nil {
			t.Fatal(err)
		}
		put(follower, "key", 1, wait) // one may be applied before it is on the disk
		refuses(t, follower)
		takes(t, leader)
	}
	hang()
	if err := follower.HealDisk(); err != nil {
		t.Fatal(err)
	}
	takes(t, follower)
	hang() // the cluster ends all the same
}

func TestHostsThatCannotBe(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if _, err := NewHosts(); err == nil || !strings.Contains(err.Error(), `"ip"`) || !strings.Contains(err.Error(), "--network relay") {
		t.Errorf("without tools: %v", err)
	}
}

func TestDelayNeedsRelays(t *testing.T) {
	err := network(t, NewHosts).Set("m1", "m2", Fault{Delay: time.Second})
	if err == nil || !strings.Contains(err.Error(), "--network relay") {
		t.Errorf("a delay between hosts: %v", err)
	}
}

func init() { roles["killed"] = killed }

// killed is a program that is killed while its network is up and its disk hangs.
func killed() {
	n, err := NewHosts()
	if err == nil {
		_, err = n.Listen("m1", ClientPort)
	}
	d, diskErr := newDisk(os.Args[1])
	fmt.Println("ready:", errors.Join(err, diskErr, d.hang()))
	select {}
}

func TestNothingIsLeft(t *testing.T) {
	other := network(t, NewHosts) // skips
	dir := t.TempDir()
	t.Cleanup(func() { exec.Command("fsfreeze", "-u", dir).Run() }) // if the test fails, so that it ends
	cmd, err := Role(NewRelays(), "", "killed", dir)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Spawn(cmd, dir+".log")
	if err != nil {
		t.Fatal(err)
	}
	for lastLines(p.Log, 1) != "ready: <nil>" {
		select {
		case <-p.Done:
			t.Fatal(lastLines(p.Log, 10))
		case <-time.After(10 * time.Millisecond):
		}
	}
	id := fmt.Sprint(cmd.Process.Pid)
	if left(t, id) == "" {
		t.Error("nothing is seen of a network and a disk")
	}
	startBystander(t, other)
	p.Kill()
	network(t, NewHosts)
	if after := left(t, id); after != "" {
		t.Error("the next network leaves of a process that was killed:\n" + after)
	}
}

// startBystander starts a process on a host, where it has a copy of every mount that exists now.
func startBystander(t *testing.T, n Network) {
	cmd, err := n.Command("m1", "sh", "-c", "echo started; exec sleep 60")
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	if _, err := output.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}

// left is what the machine has of a process's networks and disks.
func left(t *testing.T, id string) string {
	t.Helper()
	out, err := exec.Command("sh", "-c", "(ip netns; losetup; mount) | grep quorumwise-"+id+" || true").CombinedOutput()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}
