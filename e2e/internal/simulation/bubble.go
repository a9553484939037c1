package simulation

import (
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// windDown is the virtual time in which goroutines must end after their network has.
	windDown = time.Minute
	// maxVirtualTime ends a run that waits for something that never happens, while timers keep it alive.
	maxVirtualTime = 6 * time.Hour
	// maxBusyStandstills is how many times maxStandstill an instant may last while its goroutines are working. A leader
	// that resumes after a long freeze answers thousands of queued heartbeats at once, and for each answer the new leader
	// sends it up to 1 MB of its log. That ends by itself, but can take minutes of CPU time.
	maxBusyStandstills = 8
)

// maxStandstill is the least real time after which virtual time counts as stopped. Thousands of watches can take seconds
// for one instant on a busy machine.
var maxStandstill = 90 * time.Second

var (
	prepare   = sync.OnceFunc(replaceSockets)
	oneAtTime sync.Mutex
)

// Run runs a test in a bubble with a new network, which it closes after the test's cleanup. A failed test logs its
// timeline. Goroutines that are left a minute later fail the test, with their stacks.
//
// If virtual time stands still, the program prints the stacks and exits, because a bubble cannot be ended from
// outside. The usual cause is a goroutine that waits for a mutex whose holder waits for time, or for a real socket.
func Run(t *testing.T, test func(*testing.T, *Network)) {
	t.Helper()
	leaked := RunLeaking(t, func(t *testing.T, n *Network) {
		t.Cleanup(func() {
			if t.Failed() {
				t.Log("timeline:\n" + Lines(n.Timeline()))
			}
		})
		test(t, n)
	})
	if leaked != "" {
		t.Errorf("goroutines have outlived the simulation:\n%s", leaked)
	}
}

// RunLeaking is like [Run], but leaves it to the caller to report the stacks of leaked goroutines.
func RunLeaking(t *testing.T, test func(*testing.T, *Network)) (leaked string) {
	t.Helper()
	oneAtTime.Lock()
	defer oneAtTime.Unlock()
	prepare()
	defer keepDefaultLogger()()
	var seconds atomic.Int64
	defer watchForStandstill(&seconds)()
	var bubble string
	defer func() {
		if failure := recover(); failure != nil && strings.HasPrefix(fmt.Sprint(failure), "deadlock") {
			leaked = stacksOf(bubble)
		} else if failure != nil {
			panic(failure)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		bubble = ownBubble()
		n, stopClock := newNetwork(), countSeconds(&seconds)
		current.Store(n)
		t.Cleanup(func() {
			n.Close()
			time.Sleep(windDown)
			stopClock()
			current.Store(nil)
		})
		test(t, n)
	})
	return ""
}

// Lines formats a timeline.
func Lines(events []Event) string {
	var text strings.Builder
	for _, e := range events {
		fmt.Fprintln(&text, e)
	}
	return text.String()
}

// keepDefaultLogger undoes that a gateway makes its own log the default one.
func keepDefaultLogger() (restore func()) {
	logger, output, flags := slog.Default(), log.Writer(), log.Flags()
	return func() {
		slog.SetDefault(logger)
		log.SetOutput(output)
		log.SetFlags(flags)
	}
}

// countSeconds shows the progress of virtual time to those outside the bubble.
func countSeconds(seconds *atomic.Int64) (stop func()) {
	stopped := make(chan struct{})
	go func() {
		for ticks := time.Tick(time.Second); ; seconds.Add(1) {
			select {
			case <-ticks:
			case <-stopped:
				return
			}
		}
	}()
	return func() { close(stopped) }
}

func watchForStandstill(seconds *atomic.Int64) (stop func()) {
	// Each look needs a turn on a CPU. Counting them, and not the time, forgives a program that gets few turns.
	const interval = 20 * time.Millisecond
	stopped, looks := make(chan struct{}), int64(maxStandstill/interval)
	go func() {
		var seen, unchanged int64
		for {
			select {
			case <-time.After(interval):
			case <-stopped:
				return
			}
			switch now := seconds.Load(); {
			case now > int64(maxVirtualTime.Seconds()):
				abort(fmt.Sprint("the simulation has not ended in ", maxVirtualTime, " of virtual time"))
			case now != seen:
				seen, unchanged = now, 0
			case (unchanged+1)%looks != 0, unchanged < (maxBusyStandstills-1)*looks && isWorking():
				unchanged++
			default:
				abort(fmt.Sprintf("virtual time stands still after %d s", now))
			}
		}
	}()
	return func() { close(stopped) }
}

// isWorking reports whether some goroutine of a bubble has a CPU, or waits for one.
func isWorking() bool { return slices.ContainsFunc(goroutines(), workingInBubble.MatchString) }

var workingInBubble = regexp.MustCompile(`^goroutine \d+ \[(running|runnable|GC assist)[^\]]*synctest bubble`)

// abort prints the goroutines that can keep time from advancing before the others.
func abort(reason string) {
	var awake, blocked []string
	for _, stack := range goroutines() {
		if header, _, _ := strings.Cut(stack, "\n"); strings.Contains(header, "(durable)") {
			blocked = append(blocked, stack)
		} else if bubbleName.MatchString(header) {
			awake = append(awake, stack)
		}
	}
	io.WriteString(os.Stderr, "simulation: "+reason+"\n\n"+strings.Join(append(awake, blocked...), "\n\n")+"\n")
	os.Exit(2)
}

var bubbleName = regexp.MustCompile(`synctest bubble \d+`)

func ownBubble() string {
	header := make([]byte, 200)
	return string(bubbleName.Find(header[:runtime.Stack(header, false)]))
}

func goroutines() []string {
	stacks := make([]byte, 64<<20)
	return strings.Split(string(stacks[:runtime.Stack(stacks, true)]), "\n\n")
}

func stacksOf(bubble string) string {
	var stacks []string
	for _, stack := range goroutines() {
		if bubbleName.FindString(stack) == bubble {
			stacks = append(stacks, stack)
		}
	}
	return strings.Join(withoutLockClients(stacks), "\n\n")
}

// closingLockStream finds the address of a watch stream that a member waits for, when it closes the client of its lock RPCs.
var closingLockStream = regexp.MustCompile(`(?s)\(\*watchGRPCStream\)\.close\((0x\w+).*created by \S+/member\.closeLockClient`)

// withoutLockClients leaves out the goroutines of such a stream. clientv3 can deadlock there, and they belong to the etcd server.
func withoutLockClients(stacks []string) []string {
	for _, stack := range slices.Clone(stacks) {
		if match := closingLockStream.FindStringSubmatch(stack); match != nil {
			stacks = slices.DeleteFunc(stacks, func(s string) bool { return strings.Contains(s, "("+match[1]) })
		}
	}
	return stacks
}
