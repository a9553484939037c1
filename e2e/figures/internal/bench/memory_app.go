package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	// burstTimeout is long enough to translate the largest burst into JSON on two busy cores.
	burstTimeout = 10 * time.Minute
	// stallLength gives the members time to answer, so that the proxy holds all responses at once.
	stallLength = 10 * time.Second
	// concurrentDials keeps the listener's backlog from overflowing.
	concurrentDials = 20
)

// burstResult is what the clients of a [memoryRow] have seen.
type burstResult struct {
	Took         time.Duration // from the first request to the last response, without the stall
	Failed       int
	FirstFailure string
}

// memoryApp makes the calls of one row.
type memoryApp struct {
	Row     memoryRow
	Address string
}

func (memoryApp) role() string { return "memory" }

// run leaves its connections open, since the process ends with it.
func (a memoryApp) run() error {
	ctx, cancel := context.WithTimeout(context.Background(), burstTimeout)
	defer cancel()
	result, err := a.measure(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

func (a memoryApp) measure(ctx context.Context) (result burstResult, err error) {
	call, err := a.Row.Transport.encode(a.Row.Load.rawCall())
	if err != nil {
		return result, err
	}
	sockets := new(valve)
	conns, err := a.connect(ctx, sockets)
	if err != nil {
		return result, err
	}
	began := time.Now()
	b := startBurst(ctx, conns, call, a.Row.calls(), a.Row.Load.Stalls)
	if a.Row.Load.Stalls {
		b.awaitSent()
		sockets.shut()
		clock.Sleep(ctx, stallLength)
		began = time.Now()
		sockets.open()
		b.receiving.open()
	}
	for range a.Row.calls() {
		if err := <-b.ended; err != nil {
			result.Failed++
			result.FirstFailure = cmp.Or(result.FirstFailure, err.Error())
		}
	}
	result.Took = time.Since(began)
	return result, nil
}

func (a memoryApp) connect(ctx context.Context, sockets *valve) ([]rawConn, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	conns := make([]rawConn, a.Row.connections())
	var dials errgroup.Group
	dials.SetLimit(concurrentDials)
	for i := range conns {
		dials.Go(func() (err error) {
			conns[i], err = a.Row.Transport.dial(ctx, a.Address, sockets)
			return err
		})
	}
	if err := dials.Wait(); err != nil {
		return nil, fmt.Errorf("open %d connections, which needs a limit of open files of 2.5 times as many: %w", len(conns), err)
	}
	return conns, nil
}

// burst is many concurrent calls.
type burst struct {
	sent      chan struct{} // It gets a value for each request that is sent, or has failed.
	ended     chan error    // It gets the result of each call.
	receiving valve         // While it is shut, no call asks for its response.
}

func startBurst(ctx context.Context, conns []rawConn, call encodedCall, count int, stalls bool) *burst {
	b := &burst{sent: make(chan struct{}, count), ended: make(chan error, count)}
	if stalls {
		b.receiving.shut()
	}
	for i := range count {
		go func() {
			receive, err := conns[i%len(conns)].send(ctx, call)
			b.sent <- struct{}{}
			if err == nil {
				b.receiving.awaitOpen()
				err = receive()
			}
			b.ended <- err
		}()
	}
	return b
}

// awaitSent waits until all requests are sent, but only briefly, because a proxy may slow a client down by not
// accepting further ones.
func (b *burst) awaitSent() {
	timeout := time.After(2 * time.Second)
	for range cap(b.sent) {
		select {
		case <-b.sent:
		case <-timeout:
			return
		}
	}
}
