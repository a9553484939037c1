package command

import (
	"bytes"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/buildinfo"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

func TestVersionShowsTheRelease(t *testing.T) {
	t.Cleanup(func() { buildinfo.Release = "" })
	for linked, want := range map[string]string{"v1.2.3": "quorumshim version v1.2.3\n", "": "quorumshim version (devel)\n"} {
		buildinfo.Release = linked
		for _, arg := range []string{"version", "--version"} {
			var out strings.Builder
			cmd := newCommand()
			cmd.SetOut(&out)
			if code := execute(t.Context(), cmd, []string{arg}); code != exitOK || out.String() != want {
				t.Errorf("quorumshim %s prints %q and exits with %d, want %q", arg, out.String(), code, want)
			}
		}
	}
}

// daemons are the commands that serve metrics. Each ends with the flag that names a member.
var daemons = []struct{ args, buildInfo string }{
	{"serve --listen 127.0.0.1:0 --drain-time 0 --drop-late-writes=false --etcd-endpoint", "quorumshim_build_info"},
	{"gateway --grpc=false --listen-addr 127.0.0.1:0 --endpoints", "quorumwise_gateway_build_info"},
	{"gateway --grpc --listen-addr 127.0.0.1:0 --endpoints", "quorumwise_gateway_build_info"},
}

// startDaemon returns the URL of the metrics port, once that is open.
func startDaemon(t *testing.T, args string, flags ...string) string {
	metrics := "127.0.0.1:" + testport.Free(t)
	log, _ := start(t, append(append(strings.Fields(args), listen(t, "", "", nil), "--metrics-listen", metrics), flags...)...)
	says(t, log, "msg=listening")
	return "http://" + metrics
}

func TestMetricsShowTheRelease(t *testing.T) {
	t.Cleanup(func() { buildinfo.Release = "" })
	buildinfo.Release = "v1.2.3"
	for _, d := range daemons {
		t.Run(d.args, func(t *testing.T) {
			awaitPage(t, startDaemon(t, d.args)+"/metrics", d.buildInfo+`{goversion="go[^"]+",version="v1.2.3"} 1`)
		})
	}
}

func TestVersionCommand(t *testing.T) {
	var out bytes.Buffer
	cmd := newCommand()
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"version"})
	if err := cmd.Execute(); err != nil || !strings.HasPrefix(out.String(), "quorumshim version ") {
		t.Errorf("got %q, %v", &out, err)
	}
}
