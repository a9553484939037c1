//go:build acceptance && linux

// Package maintenance is for contributors, and tests what operators do every week, on Debian hosts with a live systemd:
// installing, changing passwords, certificates and members, restarting, rebooting, upgrading and removing. Run it with
// ".ci/run maintenance", which builds the files that it needs.
//
// Each host is a container of systemd-nspawn in a network namespace of package cluster (host_test.go). A site has three
// hosts with etcd and one for applications (site_test.go). The tests install the deb with the manual's commands
// (install_test.go), and run the applications of package load meanwhile (workload_test.go).
package maintenance

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// setupTimeout bounds the steps that are not measured.
const setupTimeout = 2 * time.Minute

func TestMain(m *testing.M) {
	cluster.Main(load.Role)
	os.Exit(m.Run())
}

// input names a file that the CI step has built. The hosts see them all in /mnt.
type input string

const (
	rootFileSystem input = "root"
	currentDeb     input = "current.deb"
	previousDeb    input = "previous.deb"
	currentEtcd    input = "etcd"
)

func (i input) onHost() string { return filepath.Join("/mnt", string(i)) }

func inputDirectory(t *testing.T) string {
	dir := os.Getenv("QUORUMWISE_MAINTENANCE")
	if dir == "" {
		t.Skip("QUORUMWISE_MAINTENANCE names no directory: run .ci/run maintenance")
	}
	return dir
}

// await ends the test with the latest error unless an attempt succeeds within setupTimeout.
func await(t *testing.T, attempt func() error) {
	t.Helper()
	for deadline := time.Now().Add(setupTimeout); ; time.Sleep(200 * time.Millisecond) {
		err := attempt()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", setupTimeout, err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
