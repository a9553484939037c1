package bench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// nextResponse returns an error if the watch has ended.
func nextResponse(watch clientv3.WatchChan) (clientv3.WatchResponse, error) {
	response, open := <-watch
	if !open {
		return response, errors.New("a watch ended or timed out")
	}
	return response, response.Err()
}

// openWatch returns when etcd has confirmed the watch, which lasts until ctx ends.
func openWatch(ctx context.Context, w clientv3.Watcher, key string, opts ...clientv3.OpOption) (clientv3.WatchChan, error) {
	watch := w.Watch(ctx, key, append(opts, clientv3.WithCreatedNotify())...)
	_, err := nextResponse(watch)
	return watch, err
}

// receiveEvents reads up to the event of the given revision, and checks how many there were.
func receiveEvents(watch clientv3.WatchChan, want int, lastRevision int64) error {
	received := 0
	for reached := int64(0); reached < lastRevision; {
		response, err := nextResponse(watch)
		if err != nil {
			return err
		}
		for _, event := range response.Events {
			reached = event.Kv.ModRevision
			received++
		}
	}
	return expectCount("events", received, want)
}

// openAndCancel gives each watch another key, because grpc-proxy would join it to an equal one without asking a member.
func openAndCancel(s turnSetting, watcher func() clientv3.Watcher) caller {
	var opened atomic.Int64
	return func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		_, err := openWatch(ctx, watcher(), s.key(int(opened.Add(1))))
		return err
	}
}

// watchesOnNewStreams relies on the official client closing a stream with its last watch.
func watchesOnNewStreams(_ context.Context, s turnSetting) (caller, error) {
	return openAndCancel(s, s.cli.newWatcher), nil
}

func watchesOnSharedStream(ctx context.Context, s turnSetting) (caller, error) {
	shared := s.cli.newWatcher()
	_, err := openWatch(ctx, shared, s.key(0)) // This watch keeps the stream open.
	return openAndCancel(s, func() clientv3.Watcher { return shared }), err
}

// history is what a watch catches up on.
type history struct{ revisions, keysPerRevision, valueSize int }

// catchUps gives each watch a stream of its own, and another end of its range beyond the last key. grpc-proxy would
// serve watches of equal ranges from one watch at a member.
func (h history) catchUps(ctx context.Context, s turnSetting) (caller, error) {
	keys := h.revisions * h.keysPerRevision
	last, err := writeKeys(ctx, s.admin, s.key, keys, h.valueSize, h.keysPerRevision)
	if err != nil {
		return nil, err
	}
	fromFirst := clientv3.WithRev(last - int64(h.revisions) + 1)
	var opened atomic.Int64
	return func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		end := s.key(keys + int(opened.Add(1)))
		return receiveEvents(s.cli.newWatcher().Watch(ctx, s.key(0), clientv3.WithRange(end), fromFirst), keys, last)
	}, nil
}

// audience is the watches that see a write, each on a stream of its own.
type audience struct {
	watches         int
	keysPerRevision int
	ownRanges       bool // The watches divide the keys among them. Otherwise each sees all.
}

func (a audience) eventsPerWatch() int {
	if a.ownRanges {
		return a.keysPerRevision / a.watches
	}
	return a.keysPerRevision
}

// events writes directly to the members, so that only the events pass through the route.
func (a audience) events(ctx context.Context, s turnSetting) (caller, error) {
	watches := make([]clientv3.WatchChan, a.watches)
	var opening errgroup.Group
	opening.SetLimit(concurrentDials)
	for i := range watches {
		first := 0
		if a.ownRanges {
			first = i * a.eventsPerWatch()
		}
		opening.Go(func() (err error) {
			watches[i], err = openWatch(ctx, s.cli.newWatcher(), s.key(first), clientv3.WithRange(s.key(first+a.eventsPerWatch())))
			return err
		})
	}
	return func(ctx context.Context) error {
		revision, err := writeKeys(ctx, s.admin, s.key, a.keysPerRevision, len(value), a.keysPerRevision)
		if err != nil {
			return err
		}
		for i, watch := range watches {
			if err := receiveEvents(watch, a.eventsPerWatch(), revision); err != nil {
				return fmt.Errorf("watch %d: %w", i, err)
			}
		}
		return nil
	}, opening.Wait()
}
