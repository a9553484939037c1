package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEtcdVersionsFrom34AreAccepted(t *testing.T) {
	for version, accepted := range map[string]bool{"2.9.0": false, "3.3.27": false, "3.4.23": true, "3.10.0": true, "4.0.0": true} {
		program := filepath.Join(t.TempDir(), "etcd")
		if err := os.WriteFile(program, []byte("#!/bin/sh\necho etcd Version: "+version+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if _, err := checkEtcd(program); (err == nil) != accepted {
			t.Errorf("etcd %s: %v, want accepted = %v", version, err, accepted)
		}
	}
}

func TestUnknownTopologyIsRefused(t *testing.T) {
	_, err := clusterFlags{network: "relay", topology: "ring"}.options()
	if want := `--topology "ring": want list, dns, lb`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
