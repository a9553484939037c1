package bench

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"
)

var value = strings.Repeat("v", 100)

// caller makes one call and waits for its result.
type caller func(context.Context) error

// pace is how fast one turn went.
type pace struct {
	calls int
	rate  float64 // calls a second
}

func measureTurn(length time.Duration, concurrent int, call caller) (pace, error) {
	ctx, cancel := context.WithTimeout(context.Background(), length+10*time.Second)
	defer cancel()
	calls := make([]int, concurrent)
	errs := make([]error, concurrent)
	began := time.Now()
	var callers sync.WaitGroup
	for i := range concurrent {
		callers.Go(func() {
			// Each caller makes at least one call, however late it starts.
			for errs[i] == nil && (calls[i] == 0 || time.Since(began) < length) {
				errs[i] = call(ctx)
				calls[i]++
			}
		})
	}
	callers.Wait()
	total := 0
	for _, count := range calls {
		total += count
	}
	return pace{calls: total, rate: float64(total) / time.Since(began).Seconds()}, cmp.Or(errs...)
}
