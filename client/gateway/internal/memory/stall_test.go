package memory

import (
	"testing"
	"time"
)

func TestStalledClientsAreEvictedOnlyWhileTheyHoldUpAnother(t *testing.T) {
	play(t, func(s *story) {
		for _, hold := range s.fill() {
			hold.Deliver()
		}
		if time.Sleep(time.Hour); len(s.evicted) != 0 {
			s.Fatalf("%d clients were evicted while nobody waited", len(s.evicted))
		}
		s.ask(s.connect(), 1)
		if time.Sleep(time.Second); len(s.evicted) != 4 {
			s.Errorf("%d of 8 clients were evicted, want those beyond half of the budget", len(s.evicted))
		}
	})
}

func TestClientIsEvictedOnlyIfItReadsNextToNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		isDelivered bool
		bytesRead   Bytes // Ten times a second.
		isEvicted   bool
	}{
		"its member has not answered": {false, 0, false},
		"it reads slowly":             {true, progressBytes / 4, false},
		"it reads only pings":         {true, 17, true},
	} {
		play(t, func(s *story) {
			holds := s.fill()
			s.ask(s.connect(), 1)
			for range 9 {
				for _, hold := range holds {
					if tt.isDelivered {
						hold.Deliver()
					}
					hold.account.conn.(*testConn).taken.Add(int64(tt.bytesRead))
				}
				time.Sleep(100 * time.Millisecond)
			}
			if got := len(s.evicted) > 0; got != tt.isEvicted {
				s.Errorf("%s: evicted within a second is %t", name, got)
			}
		})
	}
}

func TestStreamPassesUnreadOnesOfItsOwnConnection(t *testing.T) {
	playWith(t, ofStreams, func(s *story) {
		client := s.connect()
		s.Charge(client, testLimit/2).Deliver()
		next := s.ask(client, 1)
		if time.Sleep(3 * stallCheckInterval); !next.isDecided() || next.err != nil {
			s.Error("the stream still waits, or was refused")
		}
	})
}

func TestUnreadStreamsOfBusyConnectionsHoldUpNoOtherClient(t *testing.T) {
	playWith(t, ofStreams, func(s *story) {
		holds := s.fill()
		other := s.ask(s.connect(), 1)
		for range 9 {
			for _, hold := range holds {
				hold.Deliver()
				hold.account.conn.(*testConn).taken.Add(int64(progressBytes))
			}
			time.Sleep(stallCheckInterval)
		}
		if !other.isDecided() || len(s.evicted) > 0 {
			s.Errorf("want the other client served within a second, and no eviction instead of %d", len(s.evicted))
		}
	})
}

func TestOnlyAStreamIsRefusedBehindAFullBudgetOfItsOwn(t *testing.T) {
	for k, want := range map[kind]bool{ofCalls: false, ofStreams: true} {
		playWith(t, k, func(s *story) {
			client := s.connect()
			s.Charge(client, testLimit).Deliver()
			next := s.ask(client, 1)
			if time.Sleep(maxUnreadWait - time.Second); next.isDecided() {
				s.Error("it did not outlast a pause")
			}
			time.Sleep(2 * time.Second)
			if isRefused := next.isDecided() && next.err == errUnreadStreams; isRefused != want || len(s.evicted) > 0 {
				s.Errorf("refused is %t with %d evictions, want %t and none", isRefused, len(s.evicted), want)
			}
		})
	}
}
