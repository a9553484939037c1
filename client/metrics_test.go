package client_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/picker"
)

// expectPodsInMetrics compares the labels that begin with "pod", in all metrics.
func expectPodsInMetrics(t *testing.T, when string, want ...string) {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(picker.Metrics()...)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var pods []string
	for _, family := range families {
		for _, series := range family.GetMetric() {
			for _, label := range series.GetLabel() {
				if strings.HasPrefix(label.GetValue(), "pod") {
					pods = append(pods, label.GetValue())
				}
			}
		}
	}
	slices.Sort(pods)
	if got := slices.Compact(pods); !slices.Equal(got, want) {
		t.Errorf("%s: there are series for %v, want %v", when, got, want)
	}
}

func TestSeriesEndWithTheLastClientOfTheirEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const first, second, third = "pod1:2379", "pod2:2379", "pod3:2379"
		c := fakemember.New(first, second, third)
		defer c.Close()
		open := func() *clientv3.Client {
			cli, err := client.New(clientv3.Config{Endpoints: []string{first, second}, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
			if err != nil {
				t.Fatal(err)
			}
			return cli
		}
		moving, staying := open(), open()
		time.Sleep(2 * time.Second)
		moving.SetEndpoints(first, third)
		time.Sleep(time.Minute)
		expectPodsInMetrics(t, "while another client has the old endpoint", first, second, third)
		staying.SetEndpoints(first, third)
		time.Sleep(time.Minute)
		expectPodsInMetrics(t, "after both have left it", first, third)
		moving.Close()
		staying.Close()
		expectPodsInMetrics(t, "after Close")
	})
}
