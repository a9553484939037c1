package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestMain(m *testing.M) {
	cluster.Main(load.Role)
	os.Exit(m.Run())
}

func TestVersion(t *testing.T) {
	var out bytes.Buffer
	if status := run(t.Context(), []string{"--version"}, &out, &out); status != 0 || !strings.Contains(out.String(), ", etcd 3.") {
		t.Errorf("exit status %d, output %q", status, &out)
	}
}

func TestBadInput(t *testing.T) {
	for args, want := range map[string]string{
		"run no-such-*":                           `no scenario is called "no-such-*"`,
		"list follower":                           `no scenario is called "follower": see 'partition list', 'follower-*' matches several`,
		"run [":                                   `syntax error in pattern`,
		"run quick --etcd /no/such":               `no such file`,
		"run quick --version-mix":                 `name that with --etcd`,
		"run quick --network moon":                `want relay or hosts`,
		"run quick --repeat 0":                    `want 1 or more`,
		"run quick --for -1s":                     `--for -1s: want more than 0`,
		"run quick --report /dev/null/there":      `/dev/null`,
		"exec follower-cut go":                    `want one scenario and a command`,
		"exec follower-cut --":                    `want one scenario and a command`,
		"exec follower-* -- go":                   `exec takes one name`,
		"exec follower-cut -- /no/such":           `no such file`,
		"exec leader-disk-hangs -- go":            `--network hosts`,
		"exec leader-cut --after -1s -- go":       `--after -1s: must not be negative`,
		"exec leader-cut --check-timeout 0 -- go": `--check-timeout 0s: want more than 0`,
		"exec leader-cut --max-downtime 1s -- go": `needs --check`,
		"exec leader-cut --topology dns -- go":    `add --gateway`,
		"play":                                    `unknown command "play"`,
	} {
		var out, errs bytes.Buffer
		if status := run(t.Context(), strings.Fields(args), &out, &errs); status != 2 || !strings.Contains(errs.String(), want) {
			t.Errorf("partition %s: exit status %d, says %q, want 2 and %q", args, status, &errs, want)
		}
	}
}
