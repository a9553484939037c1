//go:build acceptance && linux

package programs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// Vault lists the members by gRPC, and Patroni by JSON. Both then use the URLs in that list.
func TestMemberListLeadsAwayFromTheGatewayUnlessItIsAdvertised(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, tt := range []struct {
		name, variable, stream string
		start                  func(in *instance, setting string)
	}{
		{"Vault", "QUORUMWISE_VAULT", "LeaseKeepAlive", startVault},
		{"Patroni", "QUORUMWISE_PATRONI", "Watch", func(in *instance, _ string) {
			patroni3(in).start(in, pageHosts, in.gateway.address)
		}},
	} {
		for name, advertised := range map[string]bool{"advertised": true, "default": false} {
			t.Run(tt.name+"/"+name, func(t *testing.T) {
				value := setting(t, tt.variable)
				t.Parallel()
				s := newStage(t, cluster.Config{})
				if advertised {
					s.gateway.advertising()
				}
				s.gateway.start()
				tt.start(s.newInstance("behind", s.gateway.address), value)

				forwarded := regexp.MustCompile(`(?m)^grpc_server_started_total\{grpc_method="` + tt.stream + `",grpc_service="etcdserverpb.*\} [1-9]`)
				if stays := forwarded.MatchString(s.gateway.page("/metrics")); stays != advertised {
					t.Errorf("the program's %s stream passes the gateway: %t, want %t", tt.stream, stays, advertised)
				}
				warns := func() bool { return strings.Contains(s.gateway.page("/health"), "warning member_list:") }
				if warned := holdsWithin(t.Context(), aftermath, warns); warned == advertised {
					t.Errorf("/health has the warning member_list: %t, want %t", warned, !advertised)
				}
			})
		}
	}
}
