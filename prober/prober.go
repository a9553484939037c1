package prober

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/prober/incident"
	"github.com/quorumwise/quorumwise/prober/internal/startup"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// Prober checks the members of one cluster in the background. Call [Open] to start one, and use it through the returned
// [Handle].
type Prober struct {
	config Config // Without Endpoints, which the machine holds.
	// All lines pass the queue of incidents, so a blocked handler delays no check.
	flushLog  func()
	incidents *incident.Log

	wake    chan struct{}
	stop    context.CancelFunc
	running sync.WaitGroup // The loop, and every goroutine that it starts.

	mu       sync.Mutex // Guards the following. The machine never blocks or calls out.
	machine  *machine
	reports  reportCounts
	snapshot *Snapshot
	changed  chan struct{} // Closed when snapshot is replaced.
}

// start runs a new or forked machine with the endpoints of c.
func start(c Config, m *machine) *Prober {
	ctx, stop := context.WithCancel(context.Background())
	p := &Prober{config: c, wake: make(chan struct{}, 1), stop: stop, machine: m, changed: make(chan struct{})}
	p.config.Endpoints = nil
	logger, flushLog := incident.NonBlocking(c.Logger)
	p.incidents = incident.NewLog(logger)
	p.flushLog = flushLog
	p.setEndpoints(c.Endpoints)
	p.running.Go(func() { p.run(ctx) })
	return p
}

func (p *Prober) close() {
	p.stop()
	p.running.Wait()
	p.incidents.Close()
}

// Snapshot returns the newest snapshot, and a channel that is closed when there is a newer one.
func (p *Prober) Snapshot() (*Snapshot, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.snapshot, p.changed
}

// setEndpoints publishes a snapshot of the new endpoints before it returns.
func (p *Prober) setEndpoints(endpoints []Endpoint) {
	p.mu.Lock()
	p.machine.setEndpoints(endpoints)
	p.applyIntervalsLocked()
	p.publishLocked(p.machine.snapshot(time.Now()))
	p.mu.Unlock()
	p.wakeLoop()
}

// changeReport replaces what one user has reported.
func (p *Prober) changeReport(before, after report) {
	p.mu.Lock()
	p.reports.add(before, -1)
	p.reports.add(after, +1)
	p.applyIntervalsLocked()
	p.mu.Unlock()
	p.wakeLoop()
}

func (p *Prober) checkNow() {
	p.mu.Lock()
	p.machine.checkAll()
	p.mu.Unlock()
	p.wakeLoop()
}

func (p *Prober) applyIntervalsLocked() {
	p.machine.setIntervals(time.Now(), p.reports.silent == 0, p.reports.shortest)
}

func (p *Prober) forkMachine() *machine {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.machine.fork()
}

// deliver hands an event to the machine.
func (p *Prober) deliver(from serial, e event) {
	p.mu.Lock()
	p.machine.handle(time.Now(), from, e)
	success := p.machine.successOf(time.Now(), from, e)
	p.mu.Unlock()
	if success.NeededQuorum {
		p.incidents.NoteSuccess(success)
	}
	p.wakeLoop()
}

func (p *Prober) wakeLoop() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

func (p *Prober) publishLocked(s *Snapshot) {
	s.incidents = p.incidents
	close(p.changed)
	p.snapshot, p.changed = s, make(chan struct{})
}

func (p *Prober) run(ctx context.Context) {
	peers := make(map[serial]*peer)
	timer := time.NewTimer(timing.Round)
	defer timer.Stop()
	var stall time.Duration
	var flapping flaps
	for ctx.Err() == nil {
		out := p.advance()
		if out.endpoints != nil {
			p.updatePeers(ctx, peers, out.endpoints)
		}
		for _, req := range out.requests {
			if peer := peers[req.member]; peer != nil {
				p.running.Go(func() { p.deliver(req.member, peer.call(req)) })
			}
		}
		latest, _ := p.Snapshot()
		p.incidents.Observe(viewOf(latest, stall))
		out.transitions = flapping.damp(out.transitions, latest.Members, p.incidents.SeesSlowness())
		// This follows the view, so that an ejection has the ID of the incident that it begins.
		out.log(ctx, p.incidents.Logger(), startup.LogLevel(p.config.Logger))
		wait := time.Until(out.wakeAt)
		due := time.Now().Add(max(wait, 0))
		timer.Reset(wait)
		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-timer.C:
		}
		stall = max(time.Since(due), 0)
		if out.yields && !time.Now().Before(out.wakeAt) {
			runtime.Gosched()
		}
	}
}

func (p *Prober) advance() output {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := p.machine.advance(time.Now())
	if out.snapshot != nil {
		p.publishLocked(out.snapshot)
	}
	return out
}

// updatePeers opens connections and shim streams for new members, and closes those of removed ones.
func (p *Prober) updatePeers(ctx context.Context, peers map[serial]*peer, endpoints map[serial]Endpoint) {
	for id, peer := range peers {
		if _, remains := endpoints[id]; !remains {
			peer.stop()
			delete(peers, id)
		}
	}
	for id, e := range endpoints {
		if peers[id] != nil {
			continue
		}
		peer := newPeer(ctx, p.config, e)
		peers[id] = peer
		p.running.Go(func() { peer.conn.maintain(peer.ctx) })
		p.running.Go(func() {
			p.awaitQuorum(peer.ctx)
			peer.conn.followShim(peer.ctx, func(ev event) { p.deliver(id, ev) })
		})
	}
}

// awaitQuorum holds back the search for shims until the snapshot shows a quorum. Heartbeats are of no use before checks
// have been answered, and would take the CPU from the checks of a fleet that is starting.
func (p *Prober) awaitQuorum(ctx context.Context) {
	for snapshot, changed := p.Snapshot(); !snapshot.Lost.IsZero(); snapshot, changed = p.Snapshot() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
