package admin

import (
	"testing"

	"github.com/quorumwise/quorumwise/membership"
)

func TestWhichMemberListsShowASplit(t *testing.T) {
	member := func(id, leader membership.ID, listed ...membership.ID) Member {
		m := Member{ID: id, Leader: leader, Quorum: true}
		for _, id := range listed {
			m.roster.Members = append(m.roster.Members, membership.Member{ID: id})
		}
		return m
	}
	first, stale := member(1, 1, 1, 2, 3), member(4, 4, 1, 2, 3, 4)
	stale.Quorum = false
	for name, tt := range map[string]struct {
		other Member
		want  bool
	}{
		"forced new cluster":      {member(3, 3, 3), true},
		"its leader is not known": {member(3, 0, 3), true},
		"it has grown again":      {member(4, 3, 3, 4, 5), true},
		"leader change":           {member(2, 2, 1, 2, 3), false},
		"member just added":       {member(4, 1, 1, 2, 3, 4), false},
		"removed while cut off":   {stale, false},
		"gRPC proxy":              {member(2, 0, 0), false},
		"list refused":            {member(2, 0), false},
	} {
		if first.isSplitFrom(tt.other) != tt.want || tt.other.isSplitFrom(first) != tt.want {
			t.Errorf("%s: want %v", name, tt.want)
		}
	}
}
