package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/pods/internal/tally"
)

const (
	callTimeout  = 5 * time.Second
	leaseSeconds = 10
	readPause    = 400 * time.Millisecond
	retryPause   = 200 * time.Millisecond
)

// worker names one of the workload's goroutines.
type worker string

const (
	writer      worker = "write"
	reader      worker = "read"
	watcher     worker = "watch"
	leaseHolder worker = "lease"
)

// workload uses one key until the process ends.
type workload struct {
	cli *clientv3.Client
	key string

	mu          sync.Mutex // It guards the fields below.
	tally       tally.Tally
	lastSuccess map[worker]time.Time
	cluster     uint64 // The ID of the cluster that has acknowledged the first write.
}

func startWorkload(cli *clientv3.Client, writePause, writeTimeout time.Duration, nameToResolve string) *workload {
	w := &workload{cli: cli, key: rand.Text(), lastSuccess: map[worker]time.Time{}}
	go w.repeat(writer, writePause, writeTimeout, w.write)
	go w.repeat(reader, readPause, callTimeout, w.read)
	go w.repeat(watcher, retryPause, callTimeout, w.watch)
	go w.repeat(leaseHolder, retryPause, callTimeout, w.keepLease)
	if nameToResolve != "" {
		go w.awaitName(nameToResolve)
	}
	return w
}

func (w *workload) repeat(who worker, pause, timeout time.Duration, call func(context.Context) error) {
	for ; ; time.Sleep(pause) {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err := call(ctx)
		cancel()
		w.mu.Lock()
		w.tally.Calls++
		if err != nil {
			w.tally.Failures = append(w.tally.Failures, fmt.Sprintf("%s %s: %v", time.Now().Format(time.StampMilli), who, err))
		} else {
			w.endStall(who)
		}
		w.mu.Unlock()
	}
}

// endStall counts the time since the worker's last success as a stall. The caller holds mu.
func (w *workload) endStall(who worker) {
	now := time.Now()
	if last, ok := w.lastSuccess[who]; ok && now.Sub(last) > w.tally.LongestStall {
		w.tally.LongestStall = now.Sub(last)
		w.tally.StallEnd = fmt.Sprintf("%s, until %s", who, now.Format(time.StampMilli))
	}
	w.lastSuccess[who] = now
}

// takeTally returns the tally, with the stalls that still last, and begins the next.
func (w *workload) takeTally() tally.Tally {
	w.mu.Lock()
	defer w.mu.Unlock()
	for who := range w.lastSuccess {
		w.endStall(who)
	}
	taken := w.tally
	w.tally = tally.Tally{Resolved: taken.Resolved, FirstWrite: taken.FirstWrite}
	return taken
}

func (w *workload) write(ctx context.Context) error {
	response, err := w.cli.Put(ctx, w.key, "value")
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cluster == 0 {
		w.cluster, w.tally.FirstWrite = response.Header.ClusterId, time.Now()
		w.endStall(watcher) // From now on, the watch owes events.
	}
	if response.Header.ClusterId != w.cluster {
		w.tally.StrayWrites++
	}
	return nil
}

func (w *workload) read(ctx context.Context) error {
	_, err := w.cli.Get(ctx, w.key)
	return err
}

// watch has no deadline, and returns only if the watch ends.
func (w *workload) watch(context.Context) error {
	for response := range w.cli.Watch(context.Background(), w.key) {
		if err := response.Err(); err != nil {
			return err
		}
		w.mu.Lock()
		w.endStall(watcher)
		w.mu.Unlock()
	}
	return errors.New("the watch has ended")
}

// keepLease applies the deadline only to the grant, and then returns only if the lease is lost.
func (w *workload) keepLease(ctx context.Context) error {
	lease, err := w.cli.Grant(ctx, leaseSeconds)
	if err != nil {
		return err
	}
	renewals, err := w.cli.KeepAlive(context.Background(), lease.ID)
	if err != nil {
		return err
	}
	for range renewals {
	}
	return errors.New("the lease is lost")
}

// awaitName makes short lookups, so that a query that was dropped does not delay its finding.
func (w *workload) awaitName(name string) {
	for range time.Tick(retryPause) {
		ctx, cancel := context.WithTimeout(context.Background(), retryPause)
		_, err := new(net.Resolver).LookupIPAddr(ctx, name) // The default resolver would share the client's lookups.
		cancel()
		if err == nil {
			break
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tally.Resolved = time.Now()
}
