package twin

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// This file compares the progress notifications that etcd sends periodically to the watches that have asked for them.
// Each stream has its own timer with a random jitter, so two clusters differ in when and how many they send. On a quiet
// cluster, they agree on which watches get one, and on what it says.

const (
	// defaultProgressInterval is etcd's. It outlasts any program.
	defaultProgressInterval = 10 * time.Minute
	shortProgressInterval   = time.Second
	// progressWait covers two intervals with their jitter of 10 %, because etcd skips the first notification after an event.
	progressWait = shortProgressInterval * 5 / 2
)

// withProgressWaits inserts a watch that asks for notifications, and waits for them at later places in the program. The
// waits cover all watches that are open then.
func withProgressWaits(d dice, steps []step) []step {
	w, first := d.watchPlan(), d.IntN(len(steps))
	w.request.ProgressNotify = true
	steps = slices.Insert(steps, first, watchStep([]watchPlan{w}))
	for range oneOf(d, 1, 2) {
		steps = slices.Insert(steps, first+1+d.IntN(len(steps)-first), step{"wait for progress notifications", (*side).awaitProgress})
	}
	return steps
}

// awaitProgress leaves the cluster quiet, and records what each watch is told meanwhile.
func (s *side) awaitProgress() {
	s.awaitQuietStreams()
	began := time.Now()
	time.Sleep(progressWait)
	for _, f := range slices.Clone(s.streams) {
		s.endIfAtReceiveLimit(f)
	}
	for i, f := range s.streams {
		byWatch := f.periodicSince(began)
		for _, id := range slices.Sorted(maps.Keys(byWatch)) {
			s.record(observation{subject: periodicProgress, text: fmt.Sprintf("stream %d: %v", i, distinctTexts(byWatch[id]))})
		}
	}
}

// distinctTexts takes the notifications of one watch. It leaves out a repetition, unless that has come too soon.
func distinctTexts(notifications []delivery) (texts []string) {
	for i, d := range notifications {
		text := textOf(d.message)
		if i > 0 && d.at.Sub(notifications[i-1].at) < shortProgressInterval/2 {
			text += twice
		}
		texts = append(texts, text)
	}
	return slices.Compact(texts)
}
