package gateway

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/prober"
)

// startupWait bounds how long the first relayed clients wait for the view to settle. That usually takes
// milliseconds, but can include a login.
const startupWait = 3 * time.Second

// publisher passes the view of a mode to those that act on it: the relay, the metrics and /health.
type publisher struct {
	relay  *relay.Relay
	prefer Prefer
	log    *slog.Logger

	settled context.Context // It ends when the view has settled, or after startupWait.
	settle  context.CancelFunc
	latest  atomic.Pointer[view]
	logged  []prober.Warning // Those of the relay. Only publish uses it.
}

func newPublisher(r *relay.Relay, prefer Prefer, log *slog.Logger) *publisher {
	p := &publisher{relay: r, prefer: prefer, log: log}
	p.settled, p.settle = context.WithTimeout(context.Background(), startupWait)
	p.latest.Store(&view{})
	return p
}

// publish is called by one goroutine. It adds the warnings of the relay, and logs those that are new.
func (p *publisher) publish(v view) {
	p.relay.SetView(v.forRelay())
	certificates := p.relay.Warnings()
	for _, w := range certificates {
		if !slices.Contains(p.logged, w) {
			p.log.Warn(w.Detail, "cause", w.Cause, "remedy", w.Remedy)
		}
	}
	p.logged, v = certificates, v.withWarnings(certificates)
	export(*p.latest.Swap(&v), v)
	if v.settled(p.prefer) {
		p.settle()
	}
}

// close withdraws the view, because the metrics outlive the gateway.
func (p *publisher) close() {
	p.settle()
	export(*p.latest.Swap(&view{}), view{})
}

func (p *publisher) isSettled() bool { return p.settled.Err() != nil }

// awaitSettled returns when a member can be chosen for a relayed client, or ctx has ended.
func (p *publisher) awaitSettled(ctx context.Context) {
	select {
	case <-p.settled.Done():
	case <-ctx.Done():
	}
}
