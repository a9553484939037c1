package memory

import (
	"sync"
	"testing"
	"time"
)

// noHistory is the delay of a quiet watch.
const noHistory time.Duration = 0

// catchUp has streams of one connection ask for history. A large one comes after the delay, which is chosen when the watch is
// created. It returns how many large histories were due at once, and when the last watch was created.
func (s *story) catchUp(streams int, delay func(stream int, now time.Duration) time.Duration) (most int, took time.Duration) {
	var running sync.WaitGroup
	var mu sync.Mutex
	due := 0
	account, began := s.connect(), time.Now()
	count := func(change int) {
		mu.Lock()
		defer mu.Unlock()
		due += change
		most = max(most, due)
		if change >= 0 {
			took = time.Since(began)
		}
	}
	for stream := range streams {
		running.Go(func() {
			c, err := s.BeginCatchUp(s.Context(), account)
			if err != nil {
				s.Error(err)
			}
			c.NoteCreated()
			wait := delay(stream, time.Since(began))
			if wait == noHistory {
				count(0)
				return
			}
			count(1)
			time.Sleep(wait)
			count(-1)
			c.End(largeHistory)
		})
	}
	running.Wait()
	return most, took
}

const (
	largeHistory    = firstHistory / historyCopies
	historiesAtOnce = int(testLimit / firstHistory)
)

func TestLargeHistoriesTakeTurnsAlsoAtABusyMember(t *testing.T) {
	playWith(t, ofStreams, func(s *story) {
		spread := func(stream int, _ time.Duration) time.Duration {
			return time.Duration(1+stream%10) * 100 * time.Millisecond
		}
		if most, _ := s.catchUp(2000, spread); most > 2*historiesAtOnce {
			s.Errorf("%d histories were due at once, want about %d", most, historiesAtOnce)
		}
	})
}

func TestStallDoesNotLetTheRestOfABurstIn(t *testing.T) {
	playWith(t, ofStreams, func(s *story) {
		const stallBegins, stallEnds = time.Second, 1800 * time.Millisecond
		stalling := func(_ int, now time.Duration) time.Duration {
			if now >= stallBegins && now < stallEnds {
				return stallEnds - now
			}
			return 100 * time.Millisecond
		}
		if most, _ := s.catchUp(10_000, stalling); most > 8*historiesAtOnce {
			s.Errorf("%d histories were due at once, and %d are without a stall", most, historiesAtOnce)
		}
	})
}

func TestThousandsOfQuietWatchesResumeSoon(t *testing.T) {
	for _, largeEvery := range []int{100, 100_000} {
		playWith(t, ofStreams, func(s *story) {
			_, took := s.catchUp(10_000, func(stream int, _ time.Duration) time.Duration {
				if stream%largeEvery == 1 {
					return 100 * time.Millisecond
				}
				return noHistory
			})
			if took > maxHistoryWait {
				s.Errorf("with a large history for one in %d, the last watch was created after %v", largeEvery, took)
			}
			time.Sleep(time.Second)
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.used != 0 || s.catchUps != 0 {
				s.Errorf("afterwards %d bytes are held by %d streams", s.used, s.catchUps)
			}
		})
	}
}
