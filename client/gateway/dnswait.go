package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"golang.org/x/time/rate"

	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober"
)

// With --wait-for-dns, a mode serves clients from the start, but gets its first seeds only when one of them resolves. Until
// then nothing dials or checks a member, so the wait leaves no backoff and no warning behind.

// firstSeeds returns none if the gateway is to wait for them.
func (c Config) firstSeeds() (seeds.List, error) {
	if c.WaitForDNS {
		_, err := c.source().Names()
		return nil, err
	}
	given, err := c.source().Read()
	return given, withWaitAdvice(err)
}

// withWaitAdvice names the flag in an error that it would have avoided.
func withWaitAdvice(err error) error {
	if isLookupFailure(err) {
		return fmt.Errorf("%w; to keep running until it resolves, give --wait-for-dns", err)
	}
	return err
}

func isLookupFailure(err error) bool {
	_, is := errors.AsType[*net.DNSError](err)
	return is
}

// supplySeeds sends a mode the seeds that it does not have yet, until ctx ends. It fails if one that it has waited for
// turns out to be the gateway itself.
func (g *gateway) supplySeeds(ctx context.Context, given seeds.List, newSeeds chan<- seeds.List) error {
	if given == nil {
		if given = g.awaitDNS(ctx); given == nil {
			return nil
		}
		g.views.startSettling()
		select {
		case newSeeds <- given:
		case <-ctx.Done():
		}
		// A name that has just appeared can fail again, at a DNS server that has cached its absence.
		if err := g.source().Verify(ctx, given, g.listener.Addr()); err != nil && !isLookupFailure(err) {
			return err
		}
	}
	g.source().Follow(ctx, given, newSeeds, g.log)
	return nil
}

// awaitDNS says what it waits for in the log, on /health and in the metrics. It returns nil if ctx ends first.
func (g *gateway) awaitDNS(ctx context.Context) seeds.List {
	names, _ := g.source().Names() // firstSeeds has checked them.
	log, reminders, hasWaited := g.log.With("names", strings.Join(names, ",")), rate.Sometimes{Interval: logInterval}, false
	g.views.show(waitingView(names, "the first lookup has not ended"))
	given := g.source().Await(ctx, func(reason error) {
		hasWaited = true
		g.views.show(waitingView(names, reason.Error()))
		reminders.Do(func() { log.Warn("waiting for DNS", "error", reason) })
	})
	if given != nil && hasWaited {
		log.Info("a name has resolved", "endpoints", given.Addresses())
	}
	return given
}

// waitingView lists the names as members, so that the alert for a gateway without a healthy member also finds a wrong name.
func waitingView(names []string, reason string) (v view) {
	for _, name := range names {
		v.members = append(v.members, prober.Member{Endpoint: name, State: prober.Unknown, Reason: "waiting for DNS: " + reason})
	}
	return v
}

// awaitSeeds returns the seeds that a mode starts with, or nil if ctx ends before it has any.
func awaitSeeds(ctx context.Context, given seeds.List, newSeeds <-chan seeds.List) seeds.List {
	if given == nil {
		select {
		case given = <-newSeeds:
		case <-ctx.Done():
		}
	}
	return given
}
