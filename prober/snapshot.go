package prober

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

// Snapshot is what a prober knows at one moment. Nobody changes it.
type Snapshot struct {
	Members  []Member
	Leader   Leader
	Lost     time.Time // since when nobody passes a round; zero: somebody does
	Warnings []Warning
}

// Member is one endpoint in a Snapshot.
type Member struct {
	Endpoint    string
	ID          membership.ID // 0: not known
	State       State
	Since       time.Time // of State
	Reason      string    // why it is not healthy
	Leads       bool
	Draining    bool
	Unreachable bool
}

// Judged reports whether there was anything to judge yet.
func (s *Snapshot) Judged() bool {
	return slices.ContainsFunc(s.Members, func(m Member) bool { return !m.Since.IsZero() })
}

// shared hands the newest snapshot to whoever asks.
type shared struct {
	mu      sync.Mutex
	now     *Snapshot
	changed chan struct{}
}

// Snapshot returns the newest one, and a channel that is closed when there is a newer.
func (p *Prober) Snapshot() (*Snapshot, <-chan struct{}) {
	p.state.mu.Lock()
	defer p.state.mu.Unlock()
	return p.state.now, p.state.changed
}

// publish shows what the rounds have changed, in the snapshot and in the log.
func (p *Prober) publish(now time.Time) {
	s := &Snapshot{Leader: p.leader}
	if !p.quorum {
		s.Lost = p.passed
	}
	old := p.state.now
	for i, m := range p.members {
		shown := Member{Endpoint: m.Address, ID: m.report.Member, State: m.state, Since: m.since}
		shown.Leads = shown.ID != 0 && shown.ID == s.Leader.ID
		if old != nil {
			was := old.Members[i]
			same := was.State == shown.State && was.Since.Equal(shown.Since)
			if shown.Reason = was.Reason; !same || m.returning() || shown.State == Unknown {
				shown.Reason = m.why(now, shown.State) + p.moved(shown.State)
			}
			if !same {
				shown.log(was.State)
			}
		}
		s.Members = append(s.Members, shown)
	}
	if old != nil && old.Lost.Equal(s.Lost) && old.Leader == s.Leader && slices.Equal(old.Members, s.Members) {
		return
	}
	p.state.mu.Lock()
	defer p.state.mu.Unlock()
	if p.state.changed != nil {
		close(p.state.changed)
	}
	p.state.now, p.state.changed = s, make(chan struct{})
}

// returning reports whether a member passes its checks again, but not yet for long enough.
func (m *member) returning() bool { return m.state == Unhealthy && !m.passing.IsZero() }

// why says what is wrong with a member: in its shim's words, or as our own check found it.
func (m *member) why(now time.Time, shown State) string {
	switch {
	case shown == Healthy:
		return ""
	case m.returning():
		return "it was lost again soon after its return: it has to pass all checks for " + m.hold.String()
	case m.state == Excluded || !m.hasShim(now) || m.beats(now):
		return m.reason
	case !m.report.Quorum:
		return "its shim says that it has no quorum: " + m.report.Reason
	}
	return "the heartbeat of its shim is overdue"
}

// moved says where the cluster is, where none of the endpoints passes a check.
func (p *Prober) moved(s State) string {
	if s != Unknown || len(p.elsewhere) == 0 {
		return ""
	}
	return "; nobody passes a quorum check, but the cluster has members that are no endpoints: " + strings.Join(p.elsewhere, ", ")
}

func (m Member) log(was State) {
	level := slog.LevelWarn
	if m.State == Suspect || m.State == Healthy && was == Suspect {
		level = slog.LevelDebug
	} else if m.State == Healthy {
		level = slog.LevelInfo
	}
	slog.Log(context.Background(), level, "quorumwise: etcd member is "+string(m.State), "endpoint", m.Endpoint, "member", m.ID, "reason", m.Reason)
}
