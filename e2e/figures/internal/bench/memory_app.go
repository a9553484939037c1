package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	// burstTimeout is long enough to translate 10 GB of lists into JSON on two cores.
	burstTimeout = 10 * time.Minute
	// stallLength gives the members time to answer, and is far above the delay that another client may suffer.
	stallLength = 10 * time.Second
	// arrivalLength lets the proxy take in the stalled calls. A call that arrives among them is one of their burst, and would
	// wait its turn even if they were read.
	arrivalLength = time.Second
	// baselineLength is how long the other client calls before a stall.
	baselineLength = time.Second
	// bystanderPause keeps the other client from being a load of its own.
	bystanderPause = 50 * time.Millisecond
	// concurrentDials keeps the listener's backlog from overflowing.
	concurrentDials = 20
)

// outcomes counts how calls have ended.
type outcomes struct {
	Succeeded    int
	Refused      int // with ResourceExhausted, or the HTTP status 429
	Failed       int // in any other way
	FirstRefusal string
	FirstFailure string
}

func (o *outcomes) add(err error) {
	switch {
	case err == nil:
		o.Succeeded++
	case status.Code(err) == codes.ResourceExhausted:
		o.Refused++
		o.FirstRefusal = cmp.Or(o.FirstRefusal, err.Error())
	default:
		o.Failed++
		o.FirstFailure = cmp.Or(o.FirstFailure, err.Error())
	}
}

// callSeries is one call that was made again and again.
type callSeries struct {
	Longest  time.Duration
	Outcomes outcomes
}

// bystanderCalls are the calls of a client that takes no part in the load.
type bystanderCalls struct{ Gets, Lists callSeries }

// burstResult is what the clients of a [memoryRow] have seen.
type burstResult struct {
	Took     time.Duration // from the first request to the last response, without the stall
	Outcomes outcomes
	// The other client calls only in a row with a stall.
	BeforeStall, DuringStall bystanderCalls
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
	stalls := a.Row.Load.Stalled > 0
	if stalls {
		if result.BeforeStall, err = a.callAsBystander(ctx, baselineLength); err != nil {
			return result, err
		}
	}
	sockets := new(valve)
	conns, err := a.connect(ctx, sockets)
	if err != nil {
		return result, err
	}
	began := time.Now()
	b := startBurst(ctx, conns, call, a.Row.calls(), stalls)
	if stalls {
		b.awaitSent()
		sockets.shut()
		clock.Sleep(ctx, arrivalLength)
		if result.DuringStall, err = a.callAsBystander(ctx, stallLength); err != nil {
			return result, err
		}
		began = time.Now()
		sockets.open()
		b.receiving.open()
	}
	for range a.Row.calls() {
		result.Outcomes.add(<-b.ended)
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

// callAsBystander makes small Gets and, beside them, lists as large as those of the load.
func (a memoryApp) callAsBystander(ctx context.Context, length time.Duration) (calls bystanderCalls, err error) {
	var callers errgroup.Group
	callers.Go(func() (err error) {
		calls.Gets, err = a.repeatCall(ctx, rawList(1), length)
		return err
	})
	callers.Go(func() (err error) {
		calls.Lists, err = a.repeatCall(ctx, rawList(a.Row.Load.Keys), length)
		return err
	})
	err = callers.Wait()
	return calls, err
}

// repeatCall replaces its connection after an error, which may have closed it.
func (a memoryApp) repeatCall(ctx context.Context, raw rawCall, length time.Duration) (series callSeries, err error) {
	call, err := a.Row.Transport.encode(raw)
	if err != nil {
		return series, err
	}
	end := time.Now().Add(length)
	for time.Now().Before(end) {
		conn, err := a.Row.Transport.dial(ctx, a.Address, new(valve))
		if err != nil {
			return series, err
		}
		for err == nil && time.Now().Before(end) {
			began := time.Now()
			err = callOnce(ctx, conn, call)
			series.Longest = max(series.Longest, time.Since(began))
			series.Outcomes.add(err)
			clock.Sleep(ctx, bystanderPause)
		}
		conn.Close()
	}
	return series, nil
}

// callOnce has a deadline, because the stall does not end before the other client's last call.
func callOnce(ctx context.Context, conn rawConn, call encodedCall) error {
	ctx, cancel := context.WithTimeout(ctx, stallLength)
	defer cancel()
	receive, err := conn.send(ctx, call)
	if err != nil {
		return err
	}
	return receive()
}
