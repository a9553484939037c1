package memory

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// catchUp has streams of one connection ask for history, which comes after a delay unless that is zero. It returns how many
// were waiting for their history at once, and when the last one had asked.
func (s *story) catchUp(streams int, delay func(stream int) time.Duration) (most int64, took time.Duration) {
	var running sync.WaitGroup
	var mu sync.Mutex
	var open atomic.Int64
	account, began := s.connect().Account(Watches), time.Now()
	for stream := range streams {
		running.Go(func() {
			c, err := s.BeginCatchUp(s.Context(), account)
			if err != nil {
				s.Error(err)
			}
			mu.Lock()
			most, took = max(most, open.Add(1)), time.Since(began)
			mu.Unlock()
			if wait := delay(stream); wait > 0 {
				time.Sleep(wait)
				open.Add(-1)
				c.End(true)
			}
		})
	}
	running.Wait()
	return most, took
}

func TestLargeHistoriesTakeTurnsAlsoAtABusyMember(t *testing.T) {
	play(t, func(s *story) {
		most, _ := s.catchUp(2000, func(stream int) time.Duration { return time.Duration(1+stream%10) * 100 * time.Millisecond })
		if want := int64(testLimit / 2 / maxHistory); most != want {
			s.Errorf("%d histories were due at once, want %d", most, want)
		}
	})
}

func TestThousandsOfQuietWatchesResumeSoon(t *testing.T) {
	play(t, func(s *story) {
		if _, took := s.catchUp(10_000, func(int) time.Duration { return 0 }); took > 1500*time.Millisecond {
			s.Errorf("the last watch was created after %v", took)
		}
		time.Sleep(time.Second)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.used != 0 || s.catchUps.currentGuess() != maxHistory {
			s.Errorf("afterwards %d bytes are held, and the guess is %d", s.used, s.catchUps.currentGuess())
		}
	})
}
