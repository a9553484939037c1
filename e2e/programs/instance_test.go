//go:build acceptance && linux

package programs

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// pause is the time between two calls of a worker, and between two looks at a program's state.
const pause = 25 * time.Millisecond

// activity is one kind of work that a program does over and over.
type activity string

const (
	reads    activity = "read"
	writes   activity = "write"
	renewals activity = "renewal"
	changes  activity = "change" // The program takes in a change of the key that it watches.
)

// instance is one running copy of a program, and the record of its work.
type instance struct {
	*stage
	name      string   // It is also the instance's host, and its directory in etcd.
	endpoints []string // These are the gateway's host:port, or those of all members.
	process   *cluster.Process
	feed      *feed // It is nil if the program watches nothing.

	// inspect adds to the figures what only this program can show. It is optional.
	inspect func(f *figures, since time.Time)

	mu        sync.Mutex
	successes map[activity][]time.Time
	failures  []failure
	version   int64 // The program has taken in this version of the feed's key.
}

type failure struct {
	at       time.Time
	activity activity
	message  string
}

func (s *stage) newInstance(name string, endpoints ...string) *instance {
	return &instance{stage: s, name: name, endpoints: endpoints, successes: map[activity][]time.Time{}}
}

func (in *instance) isDirect() bool { return in.endpoints[0] != in.gateway.address }

func (in *instance) urls(separator string) string {
	return "http://" + strings.Join(in.endpoints, separator+"http://")
}

// port returns the number of the free loopback port that stands for one of the instance's.
func (in *instance) port(port cluster.Port) string {
	_, number, err := net.SplitHostPort(in.listen(in.name, port))
	must(in, err)
	return number
}

// command prepares a program without this process's environment, whose proxies and ETCD_ variables would redirect it.
func command(home, program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env = home, []string{"HOME=" + home, "PATH=/usr/bin:/bin"}
	return cmd
}

// run starts a program. Its last argument is a file of the given name and contents.
func (in *instance) run(file, contents, program string, args ...string) {
	home := in.TempDir()
	must(in, os.WriteFile(filepath.Join(home, file), []byte(contents), 0o600))
	in.process = in.spawn(in.name, command(home, program, append(args, file)...))
}

// repeat calls a function, with pauses, until it is stopped or the test ends.
func (in *instance) repeat(pause time.Duration, do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(in.Context())
	var worker sync.WaitGroup
	worker.Go(func() {
		for clock.Sleep(ctx, pause) {
			do(ctx)
		}
	})
	stop = func() { cancel(); worker.Wait() }
	in.Cleanup(stop)
	return stop
}

// work repeats a call and records its results. It returns after the first success.
func (in *instance) work(a activity, call func(context.Context) error) {
	in.repeat(pause, func(ctx context.Context) { in.record(a, call(ctx)) })
	in.awaitSuccess(a)
}

func (in *instance) awaitSuccess(a activity) {
	in.await(fmt.Sprintf("the first %s of %s", a, in.name), func() bool { return in.count(a, time.Time{}) > 0 })
}

func (in *instance) record(a activity, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if err != nil {
		in.failures = append(in.failures, failure{time.Now(), a, err.Error()})
		return
	}
	in.successes[a] = append(in.successes[a], time.Now())
}

// observe records which version of the feed's key the program is at. Going back is a failure.
func (in *instance) observe(version int64) {
	in.mu.Lock()
	previous := in.version
	in.version = version
	in.mu.Unlock()
	switch {
	case version > previous:
		in.record(changes, nil)
	case version < previous:
		in.record(changes, fmt.Errorf("went back from version %d to %d", previous, version))
	}
}

func (in *instance) seen() int64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.version
}

// count returns how many successes an activity has had since then.
func (in *instance) count(a activity, since time.Time) (n int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, at := range in.successes[a] {
		if at.After(since) {
			n++
		}
	}
	return n
}

// feed changes a key that a program watches. Each value holds the key's version.
type feed struct {
	key     string
	format  string // It has one %d, for the version.
	version int64  // Only one goroutine at a time calls change, which writes this.
	stop    func()
}

// change writes the next version, and reports whether it has. It makes no read, which could wait for the faulty member.
// Its timeout is short, because the watch would seem silent while a write waits at a lost leader.
func (f *feed) change(ctx context.Context, cli *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	resp, err := cli.Txn(ctx).If(clientv3.Compare(clientv3.Version(f.key), "=", f.version)).
		Then(clientv3.OpPut(f.key, fmt.Sprintf(f.format, f.version+1))).Else(clientv3.OpGet(f.key)).Commit()
	switch {
	case err != nil:
		return false
	case resp.Succeeded:
		f.version++
	default: // The program has written the key, or a write that failed was applied.
		for _, kv := range resp.Responses[0].GetResponseRange().Kvs {
			f.version = kv.Version
		}
	}
	return resp.Succeeded
}

func (in *instance) startFeed(interval time.Duration) {
	in.resumeFeed(interval)
	in.awaitSuccess(changes)
}

// resumeFeed does not wait for the program to take in a change.
func (in *instance) resumeFeed(interval time.Duration) {
	in.feed.stop = in.repeat(interval, func(ctx context.Context) { in.feed.change(ctx, in.admin) })
}

func (in *instance) stopFeed() {
	if in.feed != nil && in.feed.stop != nil {
		in.feed.stop()
		in.feed.stop = nil
	}
}

// followsFeed makes one last change, and reports whether the program takes it in.
func (in *instance) followsFeed() bool {
	in.stopFeed()
	in.await("the last change is written", func() bool { return in.feed.change(in.Context(), in.admin) })
	return holdsWithin(in.Context(), patience, func() bool { return in.seen() == in.feed.version })
}

// patience is how long after a fault a program may take to resume. It outlasts etcd's request timeout of 7 s.
const patience = 10 * time.Second

// figures are what a fault has cost an instance.
type figures struct {
	successes map[activity]int
	waits     map[activity]time.Duration // Each is the longest time between two successes.
	failures  []failure
	losses    []string // These outlast the fault, as a lost lease does.
	note      string
}

// measure returns the figures of the period, which has ended. It waits for each activity to resume.
func (in *instance) measure(from, to time.Time) figures {
	f := figures{successes: map[activity]int{}, waits: map[activity]time.Duration{}}
	holdsWithin(in.Context(), patience, func() bool { return in.worksSince(to) })
	if in.feed != nil && !in.followsFeed() {
		f.losses = append(f.losses, "the watch is dead")
	}
	for _, a := range in.silentSince(to) {
		if a != changes {
			f.losses = append(f.losses, fmt.Sprintf("no %s succeeds any more", a))
		}
	}
	in.mu.Lock()
	for a, times := range in.successes {
		if times[0].After(to) {
			continue // An idle program has taken in only the last change.
		}
		last := from
		for _, at := range times {
			if at.After(from) && at.Before(to) {
				f.successes[a]++
				f.waits[a], last = max(f.waits[a], at.Sub(last)), at
			}
		}
		f.waits[a] = max(f.waits[a], to.Sub(last))
	}
	f.failures = slices.DeleteFunc(slices.Clone(in.failures), func(f failure) bool { return f.at.Before(from) })
	in.mu.Unlock()
	if in.inspect != nil {
		in.inspect(&f, from)
	}
	return f
}

// silentSince returns the activities that have had no success since then.
func (in *instance) silentSince(since time.Time) (silent []activity) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for a, times := range in.successes {
		if times[len(times)-1].Before(since) {
			silent = append(silent, a)
		}
	}
	return silent
}

// worksSince reports whether every activity has had a success since then. A feed that is at rest does not count.
func (in *instance) worksSince(since time.Time) bool {
	return !slices.ContainsFunc(in.silentSince(since), func(a activity) bool { return a != changes || in.feed.stop != nil })
}

func (f figures) longestWait() (longest time.Duration) {
	for _, wait := range f.waits {
		longest = max(longest, wait)
	}
	return longest
}

func (f figures) String() string {
	parts := []string{fmt.Sprintf("%d failures", len(f.failures))}
	for _, a := range slices.Sorted(maps.Keys(f.waits)) {
		parts = append(parts, fmt.Sprintf("%d %ss, longest wait %.2f s", f.successes[a], a, f.waits[a].Seconds()))
	}
	if f.note != "" {
		parts = append(parts, f.note)
	}
	text := strings.Join(append(parts, f.losses...), "; ")
	for _, failure := range f.failures[:min(len(f.failures), 5)] {
		text += fmt.Sprintf("\n%s %s: %.200s", failure.at.Format("15:04:05.000"), failure.activity, failure.message)
	}
	return text
}
