package apprun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// usage is how much the application uses one member.
type usage struct {
	member  *cluster.Member
	streams int // open now: watches, lease keepalives and election observers
	calls   int
	reads   int // the Range calls among calls
}

// compareUsage ranks streams above calls, because a stream stays on its member and the next call need not.
func compareUsage(a, b usage) int {
	return cmp.Or(cmp.Compare(a.streams, b.streams), cmp.Compare(a.calls, b.calls))
}

// applicationRPCs matches etcd's counters of the services that applications use for their work.
var applicationRPCs = regexp.MustCompile(`(?m)^grpc_server_(started|handled)_total{(.*grpc_service="\w+\.(?:KV|Watch|Lease|Lock|Election)".*)} (\S+)$`)

func parseUsage(metrics string) (u usage) {
	for _, match := range applicationRPCs.FindAllStringSubmatch(metrics, -1) {
		started, labels := match[1] == "started", match[2]
		value, _ := strconv.ParseFloat(match[3], 64)
		unary := strings.Contains(labels, `grpc_type="unary"`)
		switch n := int(value); {
		case !unary && started:
			u.streams += n
		case !unary:
			u.streams -= n
		case started:
			u.calls += n
			if strings.Contains(labels, `grpc_method="Range"`) {
				u.reads += n
			}
		}
	}
	return u
}

// discountGatewayChecks removes the gateway's quorum checks from the calls. The gateway checks all members
// alike and relays to one, so the member with the fewest reads shows their number.
func discountGatewayChecks(all []usage) {
	const slack = 4 // The members' counters are not read at the same instant.
	checks := slices.MinFunc(all, func(a, b usage) int { return cmp.Compare(a.reads, b.reads) }).reads + slack
	for i := range all {
		all[i].calls -= min(all[i].reads, checks)
	}
}

// meter finds the members that the application uses. It reads etcd's own metrics, so it works with any client
// and with TLS. The shims are paused while it runs, because their quorum checks would count as reads.
type meter struct {
	members  []*cluster.Member
	gateway  bool
	baseline []usage
}

func startMeter(ctx context.Context, members []*cluster.Member, gateway bool) (*meter, error) {
	m := &meter{members: members, gateway: gateway}
	if err := m.eachShim((*cluster.Process).Freeze); err != nil {
		return nil, err
	}
	clock.Sleep(ctx, pollInterval) // Checks in flight belong to the baseline.
	return m, m.reset(ctx)
}

func (m *meter) stop() error { return m.eachShim((*cluster.Process).Thaw) }

func (m *meter) eachShim(do func(*cluster.Process) error) (err error) {
	for _, member := range m.members {
		if member.HasShim {
			err = errors.Join(err, do(member.Shim()))
		}
	}
	return err
}

// reset forgets the calls so far.
func (m *meter) reset(ctx context.Context) (err error) {
	m.baseline, err = m.totals(ctx)
	return err
}

func (m *meter) totals(ctx context.Context) (all []usage, err error) {
	for _, member := range m.members {
		metrics, err := member.Metrics(ctx)
		if err != nil {
			return nil, err
		}
		u := parseUsage(string(metrics))
		u.member = member
		all = append(all, u)
	}
	return all, nil
}

func (m *meter) sinceReset(ctx context.Context) ([]usage, error) {
	all, err := m.totals(ctx)
	if err != nil {
		return nil, err
	}
	for i, before := range m.baseline {
		all[i].calls -= before.calls
		all[i].reads -= before.reads
	}
	if m.gateway {
		discountGatewayChecks(all)
	}
	return all, nil
}

// awaitUse waits until the application uses the given member. If that is nil, it waits for any member and
// returns the busiest.
func (m *meter) awaitUse(ctx context.Context, member *cluster.Member, timeout time.Duration) (usage, error) {
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); clock.Sleep(ctx, 2*pollInterval) {
		all, err := m.sinceReset(ctx)
		if err != nil {
			return usage{}, err
		}
		u := slices.MaxFunc(all, compareUsage)
		if member != nil {
			u = all[slices.Index(m.members, member)]
		}
		if u.streams > 0 || u.calls > 0 {
			return u, nil
		}
	}
	if member != nil {
		return usage{}, missed(fmt.Sprintf("the application used %s at first, but then not for %v; it must keep using etcd", member.Name, timeout))
	}
	return usage{}, missed(fmt.Sprintf("the application used no member within %v; make it connect to $ETCDCTL_ENDPOINTS, or raise --start-timeout", timeout))
}
