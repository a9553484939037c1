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
		s.ask(s.connect().Account(Calls), 1)
		if time.Sleep(time.Second); len(s.evicted) != 4 {
			s.Errorf("%d of 8 clients were evicted, want those beyond half of the budget", len(s.evicted))
		}
	})
}

func TestClientIsEvictedOnlyIfItReadsNextToNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		isDelivered bool
		bytesRead   int // Ten times a second.
		isEvicted   bool
	}{
		"its member has not answered": {false, 0, false},
		"it reads slowly":             {true, progressBytes / 4, false},
		"it reads only pings":         {true, 17, true},
	} {
		play(t, func(s *story) {
			holds := s.fill()
			s.ask(s.connect().Account(Calls), 1)
			for range 9 {
				for _, hold := range holds {
					if tt.isDelivered {
						hold.Deliver()
					}
					hold.account.client.NoteWritten(tt.bytesRead)
				}
				time.Sleep(100 * time.Millisecond)
			}
			if got := len(s.evicted) > 0; got != tt.isEvicted {
				s.Errorf("%s: evicted within a second is %t", name, got)
			}
		})
	}
}

func TestDownloadDoesNotWaitForeverBehindUnreadOnes(t *testing.T) {
	play(t, func(s *story) {
		client := s.connect()
		s.Charge(client.Account(Downloads), testLimit).Deliver()
		s.Charge(client.Account(Calls), testLimit).Deliver()
		download, call := s.ask(client.Account(Downloads), 1), s.ask(client.Account(Calls), 1)
		if time.Sleep(maxDownloadStall - time.Second); download.isDecided() {
			s.Error("the download did not outlast a pause")
		}
		if time.Sleep(2 * time.Second); !download.isDecided() || download.err != errUnreadDownloads {
			s.Error("the download was not refused")
		}
		if call.isDecided() || len(s.evicted) > 0 {
			s.Error("a client that holds up only itself has lost a call or its connection")
		}
	})
}
