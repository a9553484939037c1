package servershim

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/healthsvc"
)

// gathered returns the sum of each metric's series. A histogram counts its observations.
func gathered(t *testing.T, registry *prometheus.Registry) map[string]float64 {
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.Metric {
			values[family.GetName()] += m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	return values
}

func TestMetricsOfAHealthyMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		ctx, cancel := context.WithTimeout(t.Context(), 950*time.Millisecond)
		defer cancel()
		New(&fakeMember{}, healthsvc.NewServer(), Options{Registerer: registry, Logger: slog.New(slog.DiscardHandler)}).Run(ctx)
		values := gathered(t, registry)
		for name, want := range map[string]float64{
			"quorum": 1, "check_seconds": 10, "listeners": 0, "window_seconds": 0.25, "late_wakes_total": 0,
		} {
			if got, ok := values["quorumshim_"+name]; !ok || got != want {
				t.Errorf("%s is %v (exported: %v), want %v", name, got, ok, want)
			}
		}
	})
}

func TestWarningIsLoggedOnceAndExportedWhileItLasts(t *testing.T) {
	var log strings.Builder
	registry := prometheus.NewRegistry()
	w := &warnings{log: slog.New(slog.NewTextHandler(&log, nil)), gauge: New(nil, healthsvc.NewServer(), Options{Registerer: registry}).warnings.gauge, boards: boards{}}
	for _, detail := range []string{"timeout", "reset"} {
		w.set(healthsvc.Warning{Cause: healthsvc.CauseNoMetrics, Detail: detail, Remedy: "fix"})
	}
	if strings.Count(log.String(), "remedy=fix") != 1 || len(w.list()) != 1 || gathered(t, registry)["quorumshim_unprotected"] != 1 {
		t.Errorf("warnings %v, log:\n%s", w.list(), &log)
	}
	w.set(healthsvc.Warning{Cause: healthsvc.CauseNoMetrics, Remedy: "replace"})
	if !strings.Contains(log.String(), "remedy=replace") {
		t.Errorf("a new remedy is not logged:\n%s", &log)
	}
	w.clear(healthsvc.CauseNoMetrics)
	if len(w.list()) != 0 || gathered(t, registry)["quorumshim_unprotected"] != 0 {
		t.Errorf("the warning stays: %v", w.list())
	}
}
