package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	// A row has few services, because the calls of one do not depend on the others and several rows run at the same time.
	countedServices = 6
	countedGateways = 3
	rowsAtOnce      = 6

	scrapeInterval = 15 * time.Second
	// callsWindow is a multiple of readyInterval and scrapeInterval, so that their phases do not matter.
	callsWindow = 30 * time.Second
	// officialCallsWindow can be short, because the official service repeats itself every second.
	officialCallsWindow = 5 * time.Second

	gatewayMetricsPort = cluster.GatewayPort + 1
)

// gatewayMode is the flag that selects a mode of the gateway.
type gatewayMode string

const (
	noGateway    gatewayMode = ""
	grpcGateway  gatewayMode = "--grpc"
	relayGateway gatewayMode = "--grpc=false"
)

type serviceCallsRow struct {
	kind     string
	streams  bool          // The service has a session and a watch.
	gateway  gatewayMode   // It uses the official client behind a gateway of its own, unless this is noGateway.
	interval time.Duration // This is the check interval, or zero for the default.
	rtt      time.Duration // This lies between the members and the clients or gateways.
	maxAdded float64       // The unit is calls a second per service.
}

func (r serviceCallsRow) String() string {
	name := fmt.Sprintf("calls, %s, %d ms", r.kind, r.rtt.Milliseconds())
	if r.interval > 0 {
		return fmt.Sprint(name, ", ", serviceSetup{checkInterval: r.interval})
	}
	return name
}

func serviceCallsRows() (rows []fmt.Stringer) {
	for _, rtt := range []time.Duration{0, 30 * time.Millisecond} {
		rows = append(rows,
			serviceCallsRow{kind: "ordinary", streams: true, rtt: rtt, maxAdded: 5.5},
			serviceCallsRow{kind: "no streams", rtt: rtt, maxAdded: 2},
			serviceCallsRow{kind: "gateway", streams: true, gateway: grpcGateway, rtt: rtt, maxAdded: 5.5})
	}
	interval := everyTwoSeconds.checkInterval
	return append(rows,
		serviceCallsRow{kind: "ordinary", streams: true, interval: interval, maxAdded: 1.7},
		serviceCallsRow{kind: "gateway", streams: true, gateway: grpcGateway, interval: interval, maxAdded: 1.7},
		serviceCallsRow{kind: "relay", streams: true, gateway: relayGateway, interval: interval, maxAdded: 2.5})
}

func (r serviceCallsRow) services() int {
	if r.gateway != noGateway {
		return countedGateways
	}
	return countedServices
}

// printServiceCalls measures several rows at the same time, each on a cluster of its own.
func printServiceCalls(ctx context.Context, c Config, rows []serviceCallsRow) error {
	runs, err := repeat(ctx, c, func(ctx context.Context, dir string) ([]serviceCost, error) {
		costs := make([]serviceCost, len(rows))
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(rowsAtOnce)
		for i, row := range rows {
			group.Go(func() (err error) {
				if costs[i], err = row.run(ctx, dir, c.startEvery()); err != nil {
					return fmt.Errorf("%s: %w", row, err)
				}
				return nil
			})
		}
		return costs, group.Wait()
	})
	if err != nil {
		return err
	}
	printHeader(c.Out, 1, "Service, RTT", "Calls a second per service", "with the official client", "Added", "Limit", "Machine")
	var violations []error
	for i, row := range rows {
		violations = append(violations, row.print(c.Out, costsOfRow(runs, i)))
	}
	return errors.Join(violations...)
}

// print writes the row, and returns an error if it exceeds its limit.
func (r serviceCallsRow) print(out io.Writer, runs []serviceCost) error {
	calls := func(e effort) float64 { return e.requests / e.elapsed.Seconds() / float64(r.services()) }
	added := func(c serviceCost) float64 { return calls(c.ours) - calls(c.official) }
	run, use := medianBy(runs, added), median(runs, serviceCost.peakUse)
	printRow(out, r.String(), fmt.Sprintf("%.2f", calls(run.ours)), fmt.Sprintf("%.2f", calls(run.official)),
		use.mark(fmt.Sprintf("%.2f", added(run))), fmt.Sprint(r.maxAdded), use.String())
	if added(run) > r.maxAdded && !use.saturated() {
		return fmt.Errorf("%s: a service adds %.2f calls a second; the limit is %v", r, added(run), r.maxAdded)
	}
	return nil
}

func (r serviceCallsRow) run(ctx context.Context, dir string, startEvery time.Duration) (cost serviceCost, err error) {
	b, err := startTestbed(ctx, dir, cluster.Config{})
	if err != nil {
		return cost, err
	}
	defer b.close()
	if err := b.relayClients(r.rtt); err != nil {
		return cost, err
	}
	f := fleet{Clients: r.services(), StartEvery: startEvery, Watch: r.streams, Official: true, CheckInterval: r.interval}
	if cost.official, err = b.serviceEffort(ctx, f, officialCallsWindow); err != nil {
		return cost, err
	}
	if r.gateway != noGateway {
		cost.ours, err = b.effortBehindGateways(ctx, f, r.gateway)
		return cost, err
	}
	f.Official = false
	cost.ours, err = b.serviceEffort(ctx, f, callsWindow)
	return cost, err
}

// relayClients makes later clients reach the members through relays with the given RTT. Each relay has a loopback
// address of its own, where a gateway's search for a shim finds no other program.
func (b *testbed) relayClients(rtt time.Duration) error {
	for i, m := range b.Members() {
		if err := b.SetClientFault(m, cluster.Fault{Delay: rtt / 2}); err != nil {
			return err
		}
		b.shims[m.Endpoint()] = b.shims[b.endpoints[i]]
		b.endpoints[i] = m.Endpoint()
	}
	return nil
}

// effortBehindGateways runs each service behind a gateway of its own, whose metrics are scraped.
func (b *testbed) effortBehindGateways(ctx context.Context, f fleet, mode gatewayMode) (effort, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var scrapers sync.WaitGroup
	defer scrapers.Wait()
	defer cancel(nil)
	all := &runningFleet{}
	defer all.kill()
	for i := range f.Clients {
		host := fmt.Sprint("gateway-", i)
		metrics, err := b.network.Listen(host, gatewayMetricsPort)
		if err != nil {
			return effort{}, err
		}
		gateway, address, err := cluster.Gateway(ctx, b.network, host, "shim", b.endpoints, filepath.Join(b.dir, host+".log"),
			string(mode), "--check-interval", f.CheckInterval.String(), "--metrics-listen", metrics)
		if err != nil {
			return effort{}, err
		}
		defer gateway.Kill()
		one, err := b.launchFleet(ctx, "service", fleet{Clients: 1, Official: true, Watch: f.Watch, Endpoints: []string{address}})
		if err != nil {
			return effort{}, err
		}
		all.processes = append(all.processes, one.processes...)
		scrapers.Go(func() { keepScraping(ctx, metrics, cancel) })
	}
	clock.Sleep(ctx, settleTime)
	e, err := b.effortFor(ctx, all, callsWindow)
	if ctx.Err() != nil {
		return e, context.Cause(ctx)
	}
	return e, err
}

// keepScraping begins at once, so that no measurement precedes the first scrape.
func keepScraping(ctx context.Context, address string, fail context.CancelCauseFunc) {
	scrapeOrFail := func() {
		if err := scrape(ctx, address); err != nil {
			fail(fmt.Errorf("scrape the gateway at %s: %w", address, err))
		}
	}
	scrapeOrFail()
	repeatAtRandomPhase(ctx, scrapeInterval, scrapeOrFail)
}

func scrape(ctx context.Context, address string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
