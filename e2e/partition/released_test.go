package main

import "testing"

// Scripts written for the release eba8bf5 use these flags.
func TestReleasedFlags(t *testing.T) {
	run, _, err := command().Find([]string{"run"})
	if err != nil {
		t.Fatal(err)
	}
	if err := run.ParseFlags([]string{"--etcd=etcd", "--version-mix", "--report=out", "--network=hosts", "--repeat=2", "--for=1s", "--parallel=2"}); err != nil {
		t.Error(err)
	}
}
