package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	getInterval   = time.Second
	readyInterval = 10 * time.Second

	// These are the TTLs of sessions, in seconds. That of a writer is shorter than a partition.
	defaultTTL, writerTTL = 60, 5
	writtenKey            = "/written"
)

// serviceState is what a service has seen so far.
type serviceState struct {
	Member    uint64    // This member sent the watch's latest event.
	Revision  int64     // This is the revision of that event.
	Delivered time.Time // That event arrived at this time.

	Writes bool // See fleet.
	Failed failedCalls
}

type failedCalls struct{ Gets, Puts, Ready int }

// service is an ordinary application. It makes a Get a second, and calls Ready unless its client is the official one.
// If its fleet watches, it also has a session and a watch.
type service struct {
	cli *clientv3.Client

	mu    sync.Mutex // It guards state.
	state serviceState
}

// serviceMain runs a fleet of services until its input ends. It prints a line when all are ready, and then answers
// each line of input with their states.
func serviceMain() {
	var f fleet
	if err := json.Unmarshal([]byte(os.Args[1]), &f); err != nil {
		log.Fatal(err)
	}
	services := make([]service, f.Clients)
	var starting errgroup.Group
	for i := range services {
		starting.Go(func() error {
			time.Sleep(time.Duration(i) * f.StartEvery)
			services[i].state.Writes = f.Writes
			return services[i].start(context.Background(), f)
		})
	}
	if err := starting.Wait(); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		states := make([]serviceState, len(services))
		for i := range services {
			states[i] = services[i].snapshot()
		}
		if err := json.NewEncoder(os.Stdout).Encode(states); err != nil {
			log.Fatal(err)
		}
	}
}

// start returns when each kind of call has succeeded once, so that no measurement precedes the first call of Ready.
// The goroutines that it starts end with the process.
func (s *service) start(ctx context.Context, f fleet) (err error) {
	if s.cli, err = f.open(); err != nil {
		return err
	}
	if err := s.get(ctx); err != nil {
		return err
	}
	go repeatAtRandomPhase(ctx, getInterval, func() { s.countFailure(ctx, s.get, &s.state.Failed.Gets) })
	ttl := defaultTTL
	if f.Writes {
		ttl = writerTTL
		go repeatAtRandomPhase(ctx, getInterval, func() { s.countFailure(ctx, s.put, &s.state.Failed.Puts) })
	}
	if f.Watch {
		if err := s.openStreams(ctx, ttl); err != nil {
			return err
		}
	}
	if f.Official {
		return nil
	}
	go repeatAtRandomPhase(ctx, readyInterval, func() { s.countFailure(ctx, s.ready, &s.state.Failed.Ready) })
	return s.awaitReady(ctx)
}

// awaitReady repeats Ready, as a readiness probe does. All services of a process share one thread, which their start can
// keep busy for longer than Ready waits. The parent process limits the wait.
func (s *service) awaitReady(ctx context.Context) error {
	for {
		err := s.ready(ctx)
		if err == nil || !clock.Sleep(ctx, getInterval) {
			return err
		}
		log.Print("a service is not ready yet: ", err)
	}
}

func (s *service) get(ctx context.Context) error {
	_, err := s.cli.Get(ctx, quietKey)
	return err
}

func (s *service) put(ctx context.Context) error {
	_, err := s.cli.Put(ctx, writtenKey, "")
	return err
}

func (s *service) ready(ctx context.Context) error { return client.Ready(ctx, s.cli) }

// countFailure makes a call, and increments a counter of s.state if it fails.
func (s *service) countFailure(ctx context.Context, call caller, failures *int) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if call(ctx) != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		*failures++
	}
}

func (s *service) openStreams(ctx context.Context, ttl int) error {
	session, err := concurrency.NewSession(s.cli, concurrency.WithTTL(ttl))
	if err != nil {
		return err
	}
	responses := s.cli.Watch(ctx, quietKey, clientv3.WithCreatedNotify())
	if _, err := nextResponse(responses); err != nil {
		return err
	}
	go s.followStreams(session, responses)
	return nil
}

// followStreams records events. It ends the process if a stream ends, because the service would then cost too little.
func (s *service) followStreams(session *concurrency.Session, responses clientv3.WatchChan) {
	for {
		select {
		case <-session.Done():
			log.Fatal("a session ended")
		case response, open := <-responses:
			if !open || response.Err() != nil {
				log.Fatalf("a watch ended: %v", response.Err())
			}
			s.recordEvents(response)
		}
	}
}

func (s *service) recordEvents(response clientv3.WatchResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, event := range response.Events {
		s.state.Member, s.state.Revision, s.state.Delivered = response.Header.MemberId, event.Kv.ModRevision, time.Now()
	}
}

func (s *service) snapshot() serviceState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// repeatAtRandomPhase calls do once per interval until ctx ends. The phase keeps separate services out of step.
func repeatAtRandomPhase(ctx context.Context, interval time.Duration, do func()) {
	for next := time.Now().Add(rand.N(interval)); clock.Sleep(ctx, time.Until(next)); next = next.Add(interval) {
		do()
	}
}

// serviceStates asks the processes of [serviceMain] for the states of their services, always in the same order.
func (f *runningFleet) serviceStates() (all []serviceState, err error) {
	for _, p := range f.processes {
		if _, err := fmt.Fprintln(p.input); err != nil {
			return nil, endedEarly(p.Process)
		}
		line, err := p.lines.ReadBytes('\n')
		if err != nil {
			return nil, endedEarly(p.Process)
		}
		var states []serviceState
		if err := json.Unmarshal(line, &states); err != nil {
			return nil, fmt.Errorf("states of the services: %w", err)
		}
		all = append(all, states...)
	}
	return all, nil
}
