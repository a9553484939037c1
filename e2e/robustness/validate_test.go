//go:build unix

package robustness

import (
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// validateHistory stops the members, and has etcd's validators compare what the clients saw with
// etcd's model and the members' write-ahead logs.
func validateHistory(t *testing.T, c *cluster.Cluster, dir string, load traffic.Traffic, reports []report.ClientReport) {
	logger := zaptest.NewLogger(t, zaptest.Level(zap.WarnLevel))
	dataDirs := map[string]string{}
	for _, m := range c.Members() {
		m.Etcd().Kill()
		dataDirs[m.Name] = filepath.Join(dir, m.Name, "data")
	}
	unique := load.ExpectUniqueRevision()
	saved, err := report.NewTestReport(logger, filepath.Join(dir, "report"), dataDirs, &report.TrafficDetail{ExpectUniqueRevision: unique})
	require.NoError(t, err)
	saved.SetClientReports(reports)
	defer func() {
		if t.Failed() {
			require.NoError(t, saved.SaveEtcdData())
		}
	}()

	persisted, err := report.PersistedRequests(logger, slices.Collect(maps.Values(dataDirs)))
	require.NoError(t, err)
	result := validate.ValidateAndReturnVisualize(logger, validate.Config{ExpectRevisionUnique: unique}, reports, persisted, time.Minute)
	require.NoError(t, result.Error())
	// A validator that was skipped reports no error.
	require.Equal(t, validate.Success, result.Linearization.Status, "linearizability")
	require.Equal(t, validate.Success, result.Watch.Status, "watches")
	require.Equal(t, validate.Success, result.Serializable.Status, "reads of old revisions")
	t.Logf("validated %d clients against %d committed requests", len(reports), len(persisted))
}
