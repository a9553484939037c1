package command

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/admin"
)

func TestTableCells(t *testing.T) {
	observed := time.Now().Add(-2 * time.Second)
	for want, m := range map[string]admin.Member{
		// Waiting for another member's timeout does not make this one's check older.
		" 70ms ":             {Observed: observed, Checked: observed.Add(-70 * time.Millisecond)},
		" 200ms .*slow disk": {DiskLatency: 200 * time.Millisecond, SlowDisk: true},
	} {
		var out strings.Builder
		if err := writeTable(&out, []admin.Member{m}); err != nil || !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("want %q, got %v and:\n%s", want, err, &out)
		}
	}
}

func TestRole(t *testing.T) {
	for want, m := range map[string]admin.Member{
		"leader":   {ID: 1, Leader: 1, Quorum: true},
		"follower": {ID: 1, Leader: 2, Quorum: true},
		"learner":  {ID: 1, Learner: true},
		"-":        {ID: 1, Quorum: true}, // etcd names the leader only to users who have logged in.
	} {
		if got := roleText(m); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
