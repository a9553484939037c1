package seeds

import (
	"context"
	"errors"
	"net"
	"time"
)

// lookupInterval is how often [Source.Await] starts a lookup. It has no backoff, because the application waits too.
const lookupInterval = 2 * time.Second

var errNoAnswer = errors.New("the DNS server has not answered yet")

// lookup is the result of one attempt to resolve the seeds.
type lookup struct {
	seeds List
	err   error
}

// Names returns what the user has named: the endpoints, or the SRV domain. It does not use the DNS.
func (s Source) Names() ([]string, error) {
	if s.SRVDomain != "" {
		return []string{s.SRVDomain}, nil
	}
	seeds, err := s.Read()
	return seeds.Addresses(), err
}

// Await returns the seeds as soon as one of them resolves, or nil if ctx ends first. Until then, it reports the reason at
// least once in each lookupInterval.
//
// Lookups overlap. One whose queries were dropped takes 10 s for each search domain, so the next cannot wait for it. Nor can
// it be cut short: if the first DNS server is down, every successful lookup is slow too. The resolver cannot be interrupted
// while it waits for an answer, so the remaining lookups end by its timeout, after Await has returned.
func (s Source) Await(ctx context.Context, report func(reason error)) List {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan lookup)
	attempt := func() {
		select {
		case results <- s.resolveAny(ctx):
		case <-ctx.Done():
		}
	}
	ticker := time.NewTicker(lookupInterval)
	defer ticker.Stop()
	go attempt()
	for reason := errNoAnswer; ; report(reason) {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			go attempt()
		case result := <-results:
			if reason = result.err; reason == nil {
				return result.seeds
			}
		}
	}
}

// resolveAny reads the seeds, and returns when the first has resolved or all have failed.
func (s Source) resolveAny(ctx context.Context) lookup {
	seeds, err := s.Read()
	failures := make(chan error, len(seeds))
	for _, seed := range seeds {
		go func() {
			_, err := net.DefaultResolver.LookupHost(ctx, seed.Host)
			failures <- err
		}()
	}
	for range seeds {
		if err = <-failures; err == nil {
			break
		}
	}
	return lookup{seeds, err}
}
