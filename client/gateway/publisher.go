package gateway

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// startupWait bounds how long the first relayed clients wait for the view to settle. That usually takes
// milliseconds, but can include a login.
const startupWait = 3 * time.Second

// dnsHold is how long a relayed client is held while the gateway waits for DNS. The relay holds one as long for a member.
// Nothing reads from such a client, so without a limit those that have left would use up --max-connections.
const dnsHold = 20 * time.Second

var errWaitingForDNS = errors.New("quorumwise: the gateway is waiting for DNS: see its log")

// publisher passes the view of a mode to those that act on it: the relay, the metrics and /health.
type publisher struct {
	relay  *relay.Relay
	prefer Prefer
	log    *slog.Logger

	settled context.Context // It ends when the view has settled, or startupWait after startSettling.
	settle  context.CancelFunc
	latest  atomic.Pointer[view]

	refreshes  chan chan<- view                // It takes the requests for a current view, and where to send it without blocking.
	refreshing atomic.Pointer[<-chan struct{}] // It is closed when the mode stops taking them. Nil if it takes none.

	warnings warn.Board[prober.Warning, prober.Cause] // The gateway's own. Only publish uses it.
}

func newPublisher(r *relay.Relay, prefer Prefer, log *slog.Logger) *publisher {
	p := &publisher{relay: r, prefer: prefer, log: log, refreshes: make(chan chan<- view)}
	p.settled, p.settle = context.WithCancel(context.Background())
	p.latest.Store(&view{})
	return p
}

// startSettling is called when the mode has its first seeds.
func (p *publisher) startSettling() { time.AfterFunc(startupWait, p.settle) }

// show passes a view to the metrics and /health, but not to the relay.
func (p *publisher) show(v view) { export(*p.latest.Swap(&v), v) }

// publish is called by one goroutine. It adds the warnings for the findings of the mode and of the relay.
func (p *publisher) publish(v view, findings ...warn.Finding[prober.Warning]) {
	p.relay.SetView(v.forRelay())
	for _, w := range p.relay.Warnings() {
		findings = append(findings, warn.Finding[prober.Warning]{Warning: w, Key: w.Detail}) // Each certificate is logged.
	}
	p.warnings.Update(time.Now(), findings...).Log(p.log, "")
	v = v.withWarnings(p.warnings.Raised())
	p.show(v)
	if v.settled(p.prefer) {
		p.settle()
	}
}

// acceptRefreshes is for a mode that has the members checked only on request. It reads refreshes until ctx ends.
func (p *publisher) acceptRefreshes(ctx context.Context) {
	p.refreshing.Store(new(ctx.Done()))
	scraped.Store(p, true)
}

// current returns a view that rests on recent checks, or the latest one if ctx ends first.
func (p *publisher) current(ctx context.Context) view {
	if stopped := p.refreshing.Load(); stopped != nil {
		refreshed := make(chan view, 1)
		select {
		case p.refreshes <- refreshed:
			return <-refreshed
		case <-*stopped:
		case <-ctx.Done():
		}
	}
	return *p.latest.Load()
}

// close withdraws the view, because the metrics outlive the gateway.
func (p *publisher) close() {
	p.settle()
	scraped.Delete(p)
	p.relay.SetView(relay.View{})
	p.show(view{})
}

func (p *publisher) isSettled() bool { return p.settled.Err() != nil }

// awaitSettled returns when a member can be chosen for a relayed client, or ctx has ended. It fails after dnsHold.
func (p *publisher) awaitSettled(ctx context.Context) error {
	select {
	case <-p.settled.Done():
	case <-ctx.Done():
	case <-time.After(dnsHold):
		return errWaitingForDNS
	}
	return nil
}
