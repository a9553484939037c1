//go:build acceptance

package leaderloss

import (
	"errors"
	"flag"
	"log/slog"
	"os"
	"regexp"
	"runtime"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation"
)

var (
	rowLetters       = flag.String("rows", "abcd", "the `letters` of the rows: a library, b gateway, c locks, d writers without a pause")
	deployment       = flag.String("deployment", "plain", "plain, or a `list` of shims, tls, passwords and lb")
	faultNames       = flag.String("faults", "", "run only the faults that match this `regexp`")
	runs             = flag.Int("runs", 10, "runs per fault")
	firstSeed        = flag.Uint64("seed", 1, "the seed of each fault's first run")
	useRealProcesses = flag.Bool("real", false, "run on real processes and in real time")
)

func TestMain(m *testing.M) {
	cluster.Main(nil)
	slog.SetLogLoggerLevel(slog.LevelError) // The clients' log would end up between the rows.
	os.Exit(m.Run())
}

func TestTable(t *testing.T) {
	d, deploymentErr := ParseDeployment(*deployment)
	faults, faultsErr := regexp.Compile(*faultNames)
	if err := errors.Join(deploymentErr, faultsErr); err != nil {
		t.Fatal(err)
	}
	measure := measureOnRealProcesses
	if !*useRealProcesses {
		measure = measureInSimulation
		runtime.GOMAXPROCS(1) // The goroutines of a bubble hand over so often that a second thread only costs time.
	}
	table := Table{Deployment: d, Rows: *rowLetters, Faults: faults, Runs: *runs, FirstSeed: *firstSeed}
	err := table.Print(os.Stdout, func(r Run) (Counts, error) {
		dir := t.TempDir()
		defer os.RemoveAll(dir) // The write-ahead logs of all runs would fill the disk.
		return measure(t, r, dir)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func measureInSimulation(t *testing.T, r Run, dir string) (counts Counts, err error) {
	simulation.Run(t, func(t *testing.T, n *simulation.Network) { counts, err = r.Measure(t.Context(), n, dir) })
	return counts, err
}

func measureOnRealProcesses(t *testing.T, r Run, dir string) (Counts, error) {
	network := cluster.NewRelays()
	defer network.Close()
	return r.Measure(t.Context(), network, dir)
}
