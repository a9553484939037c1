package main

// These tests list what scripts written for the releases eba8bf5 and 00099d6 rely on. Entries may
// be added, but never changed or removed.

import (
	"strings"
	"testing"
)

func TestReleasedFlags(t *testing.T) {
	for _, f := range []struct{ commands, name, byDefault, example string }{
		{"run exec", "etcd", "", "etcd"},
		{"run exec", "for", "0s", "1s"},
		{"run exec", "network", "relay", "hosts"},
		{"run exec", "version-mix", "false", "true"},
		{"run", "parallel", "1", "2"},
		{"run", "repeat", "1", "2"},
		{"run", "report", "", "out"},

		// These came with 00099d6, as did the command exec.
		{"run exec", "auth", "false", "true"},
		{"run exec", "tls", "false", "true"},
		{"run exec", "topology", "list", "lb"},
		{"exec", "after", "0s", "1s"},
		{"exec", "check", "", "true"},
		{"exec", "check-timeout", "1s", "2s"},
		{"exec", "gateway", "false", "true"},
		{"exec", "logs", "", "out"},
		{"exec", "max-downtime", "0s", "2s"},
		{"exec", "start-timeout", "30s", "1m"},
		{"exec", "strict", "false", "true"},
		{"exec", "warm-up", "1s", "2s"},
	} {
		for name := range strings.FieldsSeq(f.commands) {
			t.Run(name+"/"+f.name, func(t *testing.T) {
				cmd, _, err := command().Find([]string{name})
				if err != nil {
					t.Fatal(err)
				}
				arg := "--" + f.name
				if f.byDefault != "false" { // A switch needs no value.
					arg += "=" + f.example
				}
				if err := cmd.ParseFlags([]string{arg}); err != nil {
					t.Fatal(err)
				}
				if got := cmd.Flag(f.name).DefValue; got != f.byDefault {
					t.Errorf("the default is %q, want %q", got, f.byDefault)
				}
			})
		}
	}
}
