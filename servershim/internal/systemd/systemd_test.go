package systemd

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

type process struct{ cgroup, program, command string }

// firstPID is above the IDs that Linux gives out, so it is not that of the test.
const firstPID = 5_000_000

// procOf numbers the processes from firstPID, and adds the stop command itself.
func procOf(processes ...process) fstest.MapFS {
	proc := fstest.MapFS{}
	add := func(pid int, p process) {
		dir := strconv.Itoa(pid)
		proc[dir+"/cgroup"] = &fstest.MapFile{Data: []byte(p.cgroup)}
		proc[dir+"/exe"] = &fstest.MapFile{Data: []byte(p.program), Mode: fs.ModeSymlink}
		proc[dir+"/cmdline"] = &fstest.MapFile{Data: []byte(strings.ReplaceAll(p.command, " ", "\x00"))}
	}
	add(os.Getpid(), process{"shim", "/usr/bin/quorumshim", "quorumshim systemd-announce-stop"})
	for i, p := range processes {
		add(firstPID+i, p)
	}
	return proc
}

// withJob is a systemctl with one job, on a host whose shim is a part of member.service.
func withJob(job string) func(...string) (string, error) {
	return func(args ...string) (string, error) {
		switch {
		case args[0] == "show":
			return "member.service\n", nil
		case slices.Contains(args, strings.Fields(job)[0]):
			return "7 " + job + " waiting\n", nil
		}
		return "", nil
	}
}

var (
	shim    = process{"shim", "/usr/bin/quorumshim", "/usr/bin/quorumshim serve"}
	script  = process{"shim", "/bin/dash", "/bin/sh /opt/quorumshim"}
	gateway = process{"gateway", "/usr/bin/quorumshim", "/usr/bin/quorumshim gateway"}
)

func TestOnlyAStopOfEtcdIsAnnouncedAndOnlyToTheShim(t *testing.T) {
	for name, tt := range map[string]struct {
		job       string
		processes []process
		want      []int
	}{
		"stop":                  {"etcd.service stop", []process{shim, gateway}, []int{0}},
		"restart":               {"etcd.service restart", []process{shim}, []int{0}},
		"another name for etcd": {"member.service stop", []process{shim}, []int{0}},
		"start":                 {"etcd.service start", []process{shim}, nil},
		"shim alone":            {"quorumshim.service restart", []process{shim}, nil},
		"below a script":        {"etcd.service stop", []process{script, shim}, []int{1}},
		"link to a version":     {"etcd.service stop", []process{{"shim", "/opt/v1", "/opt/quorumshim serve"}}, []int{0}},
		"upgraded behind link":  {"etcd.service stop", []process{{"shim", "/usr/bin/quorumshim (deleted)", "shim serve"}}, []int{0}},
	} {
		var got []int
		err := Host{procOf(tt.processes...), withJob(tt.job)}.AnnounceStop("quorumshim.service", strconv.Itoa(firstPID), func(pid int) error {
			got = append(got, pid-firstPID)
			return nil
		})
		if err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%s: signalled %v (error: %v), want %v", name, got, err, tt.want)
		}
	}
}

func TestFailuresAreReported(t *testing.T) {
	broken := Host{procOf(shim), func(...string) (string, error) { return "", errors.New("no systemd") }}
	for want, h := range map[string]Host{
		"no systemd": broken,
		"no process": {procOf(script, gateway), withJob("etcd.service stop")},
		"permission": {procOf(shim), withJob("etcd.service stop")},
	} {
		err := h.AnnounceStop("quorumshim.service", strconv.Itoa(firstPID), func(int) error { return fs.ErrPermission })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if broken.Linger("linger.service") == nil {
		t.Error("Linger hides a failure of systemctl")
	}
	if err := broken.AnnounceStop("quorumshim.service", "", nil); err != nil {
		t.Errorf("after the shim has exited: %v", err)
	}
}

func TestLingerWaitsForTheOtherStopsOfAShutdown(t *testing.T) {
	const (
		idle = "1 shutdown.target start waiting\n2 linger.service  stop  running\n3 etcd.service    stop  waiting\n"
		busy = idle + "4 app.service     stop  running\n"
	)
	slow := append(slices.Repeat([]string{busy}, 50), idle)
	for name, tt := range map[string]struct {
		polls   []string // The last one repeats.
		command string
		want    time.Duration
	}{
		"no shutdown":           {[]string{"4 app.service stop running\n", ""}, "", 0},
		"nothing else stops":    {[]string{idle}, "", 300 * time.Millisecond},
		"gap between jobs":      {[]string{busy, idle, idle, busy, idle}, "", 700 * time.Millisecond},
		"container":             {[]string{idle + "4 docker-1.scope stop running\n", idle}, "", 400 * time.Millisecond},
		"slow application":      {slow, "systemctl stop other", 5300 * time.Millisecond},
		"it stops its gateway":  {slow, "/bin/systemctl stop quorumshim-gateway@23792", 900 * time.Millisecond},
		"it will stop it later": {slow, "/bin/sh -c sleep 5; systemctl stop quorumshim-gateway", 5300 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := Host{procOf(process{command: tt.command}), func(...string) (string, error) {
				return tt.polls[min(int(time.Since(began)/pollInterval), len(tt.polls)-1)], nil
			}}.Linger("linger.service")
			if got := time.Since(began); err != nil || got != tt.want {
				t.Errorf("%s: waited %v (error: %v), want %v", name, got, err, tt.want)
			}
		})
	}
}
