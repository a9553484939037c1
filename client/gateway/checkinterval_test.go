package gateway

import (
	"strings"
	"testing"
	"time"
)

const testedInterval = 2 * time.Second

// playInEachMode begins when the gateway has long had one relayed client, which is at b.
func playInEachMode(t *testing.T, tell func(*story)) {
	for mode, grpc := range map[string]*GRPCConfig{"relay": nil, "gRPC": {}} {
		t.Run(mode, func(t *testing.T) {
			play(t, Config{Endpoints: []string{three[1], three[0], three[2]}, GRPC: grpc, CheckInterval: testedInterval}, "", func(s *story) {
				time.Sleep(time.Second) // Before b has passed its first check, gRPC mode can choose another member.
				s.connectsWithoutGRPC()
				s.after(10*time.Second, "at the start", "b")
				tell(s)
			})
		})
	}
}

// awaitCheck returns just after a routine check of b.
func (s *story) awaitCheck() {
	for before := s.Members[1].Requests("Range"); s.Members[1].Requests("Range") == before; {
		time.Sleep(10 * time.Millisecond)
	}
}

func TestRelayedConnectionsHaveTheirMembersCheckedAtTheInterval(t *testing.T) {
	playInEachMode(t, func(s *story) {
		for _, m := range s.Members {
			before := m.Requests("Range")
			time.Sleep(30 * testedInterval)
			if checks := m.Requests("Range") - before; checks < 29 || checks > 32 {
				s.Errorf("%d checks in 30 intervals", checks)
			}
		}
		s.awaitCheck()
		s.Set(func() { s.Members[1].Lost = true })
		s.after(testedInterval+500*time.Millisecond, "b has lost its quorum", "")
	})
}

func TestHealthPageIsCurrentAtAnyCheckInterval(t *testing.T) {
	playInEachMode(t, func(s *story) {
		s.awaitCheck()
		time.Sleep(600 * time.Millisecond)
		s.Set(func() { s.Members[2].CutOff = true })
		if page := s.healthPage(); !strings.HasPrefix(page, "200") || !strings.Contains(page, three[2]+" suspect") {
			s.Errorf("c is cut off, but /health says %s", page)
		}
	})
}

func TestPollingTheHealthPageCausesFewChecks(t *testing.T) {
	playInEachMode(t, func(s *story) {
		s.Set(func() { s.Members[2].Lost = true })
		time.Sleep(5 * time.Second)
		before := s.Members[0].Requests("Range")
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			s.healthPage()
		}
		if checks := s.Members[0].Requests("Range") - before; checks > 40 {
			s.Errorf("%d checks in 10 s, which is more than without an interval", checks)
		}
	})
}

func TestHealthPageOutlastsAnElectionAtAnyCheckInterval(t *testing.T) {
	playInEachMode(t, func(s *story) {
		s.awaitCheck()
		s.Set(func() { s.Members[0].CutOff, s.Members[1].CutOff, s.Members[2].CutOff = true, true, true })
		for _, step := range []struct {
			after time.Duration
			want  string
		}{{time.Second, "200"}, {2 * time.Second, "200"}, {4 * time.Second, "503"}} {
			time.Sleep(step.after)
			asked := time.Now()
			if page := s.healthPage(); !strings.HasPrefix(page, step.want) || time.Since(asked) >= time.Second {
				s.Errorf("after %v /health says %s, want %s within a second", time.Since(asked), page, step.want)
			}
		}
	})
}

func TestFirstClientsWaitForThePreferredMemberAtAnyCheckInterval(t *testing.T) {
	isSlower := func(s *story) { s.Members[0].Away = 10 * time.Millisecond }
	playPrepared(t, Config{Endpoints: three, CheckInterval: testedInterval}, isSlower, func(s *story) {
		time.Sleep(time.Millisecond)
		s.connects()
		s.after(time.Second, "a is the first endpoint", "a")
	})
}
