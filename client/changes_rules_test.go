package client

import (
	"testing"
	"time"
)

func TestStatusChangesWithAnythingButTimesAndWording(t *testing.T) {
	for name, tt := range map[string]struct {
		change   func(*Status)
		isChange bool
	}{
		"the leader":          {func(s *Status) { s.Leader++ }, true},
		"an endpoint":         {func(s *Status) { s.Members[0].Endpoint = "b" }, true},
		"an ID":               {func(s *Status) { s.Members[0].ID++ }, true},
		"a state":             {func(s *Status) { s.Members[0].State = Suspect }, true},
		"who leads":           {func(s *Status) { s.Members[0].Leads = true }, true},
		"a drain":             {func(s *Status) { s.Members[0].Draining = true }, true},
		"a warning's cause":   {func(s *Status) { s.Warnings[0].Cause = "other" }, true},
		"a warning's wording": {func(s *Status) { s.Warnings[0].Detail = "other" }, false},
		"a reason":            {func(s *Status) { s.Members[0].Reason = "other" }, false},
		"a time":              {func(s *Status) { s.Members[0].Since = time.Unix(1, 0) }, false},
	} {
		before := Status{Members: []Member{{Endpoint: "a", State: Excluded}}, Warnings: []Warning{{Cause: "some"}}}
		after := before.clone()
		if tt.change(&after); before.equal(after) == tt.isChange {
			t.Errorf("%s is a change: %t, want %t", name, !tt.isChange, tt.isChange)
		}
	}
}
