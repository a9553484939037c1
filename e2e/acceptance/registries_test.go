//go:build acceptance

package acceptance

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// ourName matches a registry and a name that no other module would choose.
var ourName = regexp.MustCompile(`^\S+ quorumwise([_./-]|$)`)

// namesOfLibraries match what the libraries that we import register. A program that uses such a library shares the entry.
var namesOfLibraries = []string{
	// These belong to protobuf and gRPC.
	`proto-file (google|grpc)/.*`, `proto-package grpc\..*`, `compressor gzip`,
	// These belong to Prometheus, which imports expvar.
	`proto-file io/prometheus/.*`, `proto-package io\.prometheus\.client`, `metric (go|process)_.*`,
	`expvar (cmdline|memstats)`, `route GET /debug/vars`,
	// These belong to etcd: the lock RPCs for the gateway, and the whole program for package cluster.
	`proto-file v3(lock|election)\.proto`, `proto-package v3(lock|election)pb`, `metric etcd_grpc_proxy_.*`,
}

// A name that is registered twice makes a program panic at its start, or replaces the program's own entry.
func TestImportsRegisterOnlyNamesWithOurPrefix(t *testing.T) {
	const module = "github.com/quorumwise/quorumwise/"
	official := registeredNames(t, []string{"main.go"}, "go.etcd.io/etcd/client/v3")
	everyRegistry := []string{"main.go", "metrics.go"}
	embedded := registeredNames(t, everyRegistry, "go.etcd.io/etcd/client/v3", "go.etcd.io/etcd/server/v3/embed")
	for _, registry := range []string{"balancer", "resolver", "codec", "compressor", "zap-encoder", "zap-sink", "route", "metric"} {
		if !slices.ContainsFunc(embedded, func(name string) bool { return strings.HasPrefix(name, registry+" ") }) {
			t.Errorf("etcd has no %s, so testdata/registries no longer finds that registry", registry)
		}
	}

	ofLibrary := regexp.MustCompile("^(" + strings.Join(namesOfLibraries, "|") + ")$")
	withoutServer := registeredNames(t, everyRegistry, module+"client", module+"client/gateway", module+"healthsvc", module+"servershim")
	withServer := registeredNames(t, everyRegistry, module+"servershim/inproc", module+"e2e/cluster", module+"e2e/partitiontest")
	added := slices.Concat(namesBeyond(official, withoutServer), namesBeyond(embedded, withServer))
	slices.Sort(added)
	for _, name := range slices.Compact(added) {
		switch {
		case ourName.MatchString(name):
			t.Log(name)
		case !ofLibrary.MatchString(name):
			t.Errorf("an import registers the %s, which lacks our prefix", name)
		}
	}
}

func namesBeyond(baseline, names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(baseline, name) })
}

// registeredNames runs the given files of testdata/registries as a program that also imports the packages.
func registeredNames(t *testing.T, files []string, packages ...string) []string {
	dir, source := t.TempDir(), "package main\n"
	for _, path := range packages {
		source += fmt.Sprintf("import _ %q\n", path)
	}
	imports := filepath.Join(dir, "imports.go")
	must(t, os.WriteFile(imports, []byte(source), 0o600))
	args := []string{"run", "-ldflags=-w", imports}
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join("testdata", "registries", file))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, file), text, 0o600))
		args = append(args, filepath.Join(dir, file))
	}
	output, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("importing %v: %v\n%s", packages, err, output)
	}
	return strings.Split(strings.TrimSpace(string(output)), "\n")
}
