//go:build acceptance

package acceptance

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// The partitioned member has missed the login, and so holds even a serializable read with its token.
func TestStatusTellsAPartitionedMemberFromASilentOne(t *testing.T) {
	t.Parallel()
	for kind, want := range map[fault.Kind]string{fault.Cut: answersPings, fault.Frozen: ignoresPings} {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Auth: true})
				follower := followersOf(t, c)[0]
				defer injectFault(t, kind, c, follower)()
				args := append([]string{"status", "--endpoints", strings.Join(c.Endpoints(), ",")}, c.ClientFlags()...)
				status := currentBuild.spawn(t, c, args...)
				<-status.Done
				if row := regexp.QuoteMeta(follower.Endpoint()) + ".* unhealthy .*no answer in time; " + want; !regexp.MustCompile(row).MatchString(status.Output()) {
					t.Errorf("want %s in:\n%s", row, status.Output())
				}
			})
		})
	}
}
