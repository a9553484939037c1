package command

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/servershim"
)

// serveConfig returns the configuration that serve would run with.
func serveConfig(t *testing.T, args ...string) servershim.Config {
	t.Helper()
	var o serveOptions
	cmd := &cobra.Command{RunE: func(cmd *cobra.Command, _ []string) error { return o.complete(cmd) }}
	o.register(cmd.Flags())
	cmd.SetArgs(args)
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	if err := cmd.Execute(); err != nil {
		t.Fatal(err)
	}
	o.config.Logger = nil
	return o.config
}

func TestElectionTimeoutMayBeADuration(t *testing.T) {
	if c := serveConfig(t, "--election-timeout=2.5s"); c.ElectionTimeout != 2500*time.Millisecond {
		t.Errorf("got %+v", c)
	}
}

func TestServeUsesTheConnectionFlags(t *testing.T) {
	c := serveConfig(t, "--user=shim", "--password-file", tempFile(t, "password", "secret\n"), "--dial-timeout=3s")
	if c.User != "shim" || c.Password != "secret" || c.DialTimeout != 3*time.Second {
		t.Errorf("got %+v", c)
	}
}

func TestServeStartsWithoutAPassword(t *testing.T) {
	if c := serveConfig(t, "--user=shim"); c.User != "shim" {
		t.Errorf("got %+v", c)
	}
}

func TestEtcdConfigStandsForFlagsAndYieldsToThem(t *testing.T) {
	t.Chdir(t.TempDir())
	newCA(t, ".", "ca").issue("server", "127.0.0.1", time.Hour)
	file := tempFile(t, "etcd.yaml", `
listen-client-urls: https://0.0.0.0:12379
listen-metrics-urls: http://0.0.0.0:2381
election-timeout: 5000
client-transport-security: {cert-file: server.pem, key-file: server.key, trusted-ca-file: ca.pem}
`)
	const equivalent = `--etcd-endpoint=https://127.0.0.1:12379 --etcd-metrics-url=http://127.0.0.1:2381 --election-timeout=5000
		--cacert=ca.pem --cert=server.pem --key=server.key --listen=:2378 --cert-file=server.pem --key-file=server.key --trusted-ca-file=ca.pem `
	for flags, implied := range map[string]string{
		"": "",
		"--election-timeout=1000 --listen=localhost:2378 --etcd-metrics-url=http://a:1": "",
		"--cacert=a --cert=b --key=c --cert-file=d --key-file=e --trusted-ca-file=f":    "",
		"--trusted-ca-file=":         "",
		"--cert-file=":               "--key-file= --trusted-ca-file=",
		"--etcd-endpoint=a":          "--etcd-endpoint=https://a:2379",
		"--etcd-endpoint=http://a:1": "--cacert= --cert= --key=",
	} {
		got := serveConfig(t, append(strings.Fields(flags), "--etcd-config", file)...)
		if want := serveConfig(t, strings.Fields(equivalent+flags+" "+implied)...); got != want {
			t.Errorf("with %q:\n got %+v\nwant %+v", flags, got, want)
		}
	}
}
