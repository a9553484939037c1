package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func TestSearchStartsConsecutiveSeedsWithinItsBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names []string
		for j := range (runFlags{seeded: searchFlags{budget: 25 * time.Second, seeds: []uint{7}}}).search() {
			names = append(names, j.Name)
			time.Sleep(10 * time.Second)
		}
		if want := []string{"seed-7", "seed-8", "seed-9"}; !slices.Equal(names, want) {
			t.Errorf("started %v, want %v", names, want)
		}
	})
}

func TestSeedThatDoesNotPassPrintsItsCommand(t *testing.T) {
	const missing = "/no such/etcd"
	jobs := []job{runFlags{clusterFlags: clusterFlags{etcd: missing}}.seedJob(1)}
	var out bytes.Buffer
	play(t.Context(), slices.Values(jobs), scenario.Options{Dir: t.TempDir(), Etcd: []string{missing}}, 1, &progress{out: &out})
	for _, want := range []string{"\n    Latent: ", "partition run --seed 1 --etcd '/no such/etcd'\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}

func TestSearchRejectsBadInput(t *testing.T) {
	for args, want := range map[string]string{
		"--search 0":             "--search 0s: want more than 0",
		"--seed -1":              `invalid argument "-1"`,
		"--seed 1 2":             "separate seeds by commas",
		"--search 1s --seed 1,2": "only the first seed",
		"--search 1s --repeat 2": "with --seed alone",
		"--seed 1 --tls":         "--tls is drawn by each seed",
	} {
		var out bytes.Buffer
		if status := run(t.Context(), strings.Fields("run "+args), &out, &out); status != 2 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit status %d, says %q, want 2 and %q", args, status, &out, want)
		}
	}
}
