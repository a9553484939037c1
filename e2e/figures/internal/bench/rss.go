package bench

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// byteSize is an amount of memory.
type byteSize int64

const (
	kibibyte byteSize = 1 << 10
	mebibyte byteSize = 1 << 20
	gibibyte byteSize = 1 << 30
)

func (s byteSize) String() string {
	if s < mebibyte {
		return fmt.Sprintf("%d KiB", s/kibibyte)
	}
	return fmt.Sprintf("%d MiB", s/mebibyte)
}

// rssField is a line in the status file that Linux keeps for a process.
type rssField string

const (
	currentRSS   rssField = "VmRSS:"
	peakRSS      rssField = "VmHWM:"
	anonymousRSS rssField = "RssAnon:"
)

func (f rssField) of(p *cluster.Process) (byteSize, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid()))
	if err != nil {
		return 0, fmt.Errorf("%w: %w", err, endedEarly(p))
	}
	var kibibytes byteSize
	_, rest, _ := strings.Cut(string(status), string(f))
	if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
		return 0, fmt.Errorf("%s %w: %w", f, err, endedEarly(p))
	}
	return kibibytes * kibibyte, nil
}

// The watchdog protects the machine: etcd builds every concurrent list in full, and a proxy may then hold them all.
const (
	maxProxyRSS      = 5 * gibibyte
	maxMembersRSS    = 6 * gibibyte
	watchdogInterval = 20 * time.Millisecond
)

// watchdogError says whose memory has ended a run.
type watchdogError struct {
	who   string
	limit byteSize
}

func (e watchdogError) Error() string {
	return fmt.Sprintf("the watchdog ended the run, because %s passed %v", e.who, e.limit)
}

// watchMemory returns a [watchdogError] as soon as the proxy or the members take too much, and nil when ctx ends.
func (b *testbed) watchMemory(ctx context.Context, p proxy) error {
	for clock.Sleep(ctx, watchdogInterval) {
		ofProxy, err := currentRSS.of(p.Process)
		if err != nil {
			return err
		}
		if ofProxy > maxProxyRSS {
			return watchdogError{"the proxy", maxProxyRSS}
		}
		var ofMembers byteSize
		for _, m := range b.Members() {
			rss, err := currentRSS.of(m.Etcd())
			if err != nil {
				return err
			}
			ofMembers += rss
		}
		if ofMembers > maxMembersRSS {
			return watchdogError{"the members together", maxMembersRSS}
		}
	}
	return nil
}
