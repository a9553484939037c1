//go:build acceptance

package acceptance

import (
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

func TestCLIIsNotFooledByAForcedNewCluster(t *testing.T) {
	t.Parallel()
	flags := []string{"--force-new-cluster=false"} // A member reads them whenever it starts.
	c := start(t, cluster.Config{EtcdFlags: flags})
	followers := followersOf(t, c)
	forced, needed := followers[0], followers[1]
	must(t, c.SetPeerFault(forced, cluster.Fault{Drop: true}))
	forced.Etcd().Stop(setupTimeout)
	flags[0] = "--force-new-cluster"
	must(t, forced.Start())
	must(t, forced.Ready(harnessContext(t, setupTimeout)))

	out, _ := cliRun(t, c, "status")
	if !strings.Contains(out, "two leaders") || !strings.HasSuffix(out, "quorumshim: "+forced.Name+" is unhealthy\n") {
		t.Error("status does not single out the member that has left")
	}
	out, err := cliRun(t, c, "drain", needed.Name, "--endpoints", needed.Endpoint(), "--", "true")
	if err == nil || !strings.Contains(out, "must stay") {
		t.Error("drain counts the member that has left")
	}
}
