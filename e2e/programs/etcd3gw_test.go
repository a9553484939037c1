//go:build acceptance && linux

package programs

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// etcd3gwLeaseTTL is in seconds. It is shorter than a cut, and outlasts an election.
const etcd3gwLeaseTTL = 8

func TestEtcd3gw(t *testing.T) {
	python := setting(t, "QUORUMWISE_PYTHON")
	compare(t, program{
		start:         func(in *instance) { startEtcd3gw(in, python) },
		stream:        "Watch",
		cutLength:     12 * time.Second,
		failoverLimit: fastFailover,
		short:         []string{"stall", "follower-cut"},
	})
}

// startEtcd3gw runs a script that reads, writes, watches and renews a lease. The library takes only one endpoint.
func startEtcd3gw(in *instance, python string) {
	host, port, err := net.SplitHostPort(in.endpoints[0])
	must(in, err)
	workload, err := os.ReadFile("testdata/etcd3gw_workload.py")
	must(in, err)
	script := replace(in, recipe(in, "python3-etcd3gw"), "127.0.0.1", host, "23790", port) + string(workload)
	home := in.TempDir()
	must(in, os.WriteFile(filepath.Join(home, "main.py"), []byte(script), 0o600))

	var skipped atomic.Int64
	var previous int64
	cmd := command(home, python, "main.py", in.name, strconv.Itoa(etcd3gwLeaseTTL))
	cmd.Stdout = &lineWriter{handle: func(line string) {
		name, detail, _ := strings.Cut(line, " ")
		switch a := activity(name); {
		case a == changes:
			version, _ := strconv.ParseInt(detail, 10, 64) // Anything else counts as going back to 0.
			if previous != 0 && version != previous+1 {
				skipped.Add(1)
			}
			previous = version
			in.observe(version)
		case detail != "":
			in.record(a, errors.New(detail))
		default:
			in.record(a, nil)
		}
	}}
	in.process = in.spawn(in.name, cmd)
	for _, a := range []activity{reads, writes, renewals} {
		in.awaitSuccess(a)
	}
	in.feed = &feed{key: in.name + "/fed", format: "%d"}
	in.startFeed(2 * pause)

	in.inspect = func(f *figures, since time.Time) {
		received := in.count(changes, since)
		f.note = fmt.Sprintf("%d of %d events", received, received+int(in.feed.version-in.seen()))
		if n := skipped.Load(); n > 0 {
			f.losses = append(f.losses, fmt.Sprintf("the watch has skipped or repeated events %d times", n))
		}
		leased, err := in.admin.Get(in.setupContext(), in.name+"/leased")
		must(in, err)
		if leased.Count == 0 {
			f.losses = append(f.losses, "the lease is lost")
		}
	}
}

// lineWriter hands each line of a process's output to a function, as soon as it arrives.
type lineWriter struct {
	handle  func(line string)
	partial string
}

func (w *lineWriter) Write(p []byte) (int, error) {
	lines := strings.Split(w.partial+string(p), "\n")
	w.partial = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		w.handle(line)
	}
	return len(p), nil
}
