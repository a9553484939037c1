package load

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
)

func TestApplicationWithoutAClusterDoesNotRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startWithoutCluster(t, Official)
		defer a.Kill()
		time.Sleep(time.Second)
		if err := a.EndWorkload(); err != nil {
			t.Fatal(err)
		}
		workload := a.Records()
		ctx, cancel := context.WithTimeout(t.Context(), recovery.Timeout)
		defer cancel()
		results := a.CheckRecovery(ctx)
		if len(results) != 3 || slices.ContainsFunc(results, func(r Record) bool { return r.Err == "" }) {
			t.Errorf("got %+v, want one failure each for calls, a session and locks", results)
		}
		if records, err := a.Stop(); err != nil || len(records) != len(workload)+1 {
			t.Errorf("got %+v and %v, want only the workload's records and the closing", records, err)
		}
	})
}
