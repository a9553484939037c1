package apprun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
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

func (u usage) isUsed() bool { return u.streams > 0 || u.calls > 0 }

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

// discountRelayChecks removes the quorum checks of a TCP relay from the calls. It checks all members alike and
// relays to one, so the member with the fewest reads shows their number.
func discountRelayChecks(all []usage) {
	const slack = 4 // The members' counters are not read at the same instant.
	checks := slices.MinFunc(all, func(a, b usage) int { return cmp.Compare(a.reads, b.reads) }).reads + slack
	for i := range all {
		all[i].calls -= min(all[i].reads, checks)
	}
}

// discountExcessReads is for a gateway with --grpc, which checks some members more often than others, but counts the reads
// of its clients. Whatever a member has had beyond those were quorum checks.
func discountExcessReads(all []usage, forwardedReads int) {
	for i := range all {
		all[i].calls -= max(0, all[i].reads-forwardedReads)
	}
}

// gateway says what stands between the application and the members. The zero value is nothing.
type gateway struct {
	isRelay    bool
	metricsURL string // It is set only with --grpc.
}

// forwardedReads returns the number of Range calls that a gateway with --grpc has got since it started, or else zero.
func (g gateway) forwardedReads(ctx context.Context) (int, error) {
	if g.metricsURL == "" {
		return 0, nil
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, g.metricsURL, nil)
	if err != nil {
		return 0, err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, fmt.Errorf("metrics of the gateway: %w", err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return parseUsage(string(page)).reads, err
}

// meter finds the members that the application uses. It reads etcd's own metrics, so it works with any client
// and with TLS. The shims are paused while it runs, because their quorum checks would count as reads.
type meter struct {
	members []*cluster.Member
	gateway gateway
	// These are the counters of the members and of the gateway at the last reset.
	baseline      []usage
	baselineReads int
}

func startMeter(ctx context.Context, members []*cluster.Member, via gateway) (*meter, error) {
	m := &meter{members: members, gateway: via}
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
	if m.baselineReads, err = m.gateway.forwardedReads(ctx); err != nil {
		return err
	}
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
	switch {
	case m.gateway.isRelay:
		discountRelayChecks(all)
	case m.gateway.metricsURL != "":
		reads, err := m.gateway.forwardedReads(ctx)
		if err != nil {
			return nil, err
		}
		discountExcessReads(all, reads-m.baselineReads)
	}
	return all, nil
}

// awaitUse waits until the application uses one of the given members, and returns the first that it uses. Given none, it
// waits for any member and returns the busiest.
func (m *meter) awaitUse(ctx context.Context, timeout time.Duration, wanted ...*cluster.Member) (usage, error) {
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); clock.Sleep(ctx, 2*pollInterval) {
		all, err := m.sinceReset(ctx)
		if err != nil {
			return usage{}, err
		}
		if busiest := slices.MaxFunc(all, compareUsage); len(wanted) == 0 && busiest.isUsed() {
			return busiest, nil
		}
		for _, member := range wanted {
			if u := all[slices.Index(m.members, member)]; u.isUsed() {
				return u, nil
			}
		}
	}
	if len(wanted) > 0 {
		return usage{}, missed(fmt.Sprintf("the application used %s at first, but then not for %v; it must keep using etcd", wanted[0].Name, timeout))
	}
	return usage{}, missed(fmt.Sprintf("the application used no member within %v; make it connect to $ETCDCTL_ENDPOINTS, or raise --start-timeout", timeout))
}
