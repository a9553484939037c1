//go:build acceptance

package acceptance

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

const (
	clientv3Module = "go.etcd.io/etcd/client/v3"
	// changeVariable names the one change that is in effect in the patched clientv3.
	changeVariable = "QUORUMWISE_CLIENTV3_CHANGE"
)

// clientv3Change is something that a future clientv3 might do, and that breaks one assumption of the picker.
type clientv3Change struct {
	name              string
	file, code, patch string // The patch replaces the code, and may use what patchSupport declares.
	assumption        string // As the warning names it.
	consequence       string // What the warning adds, if anything.
}

const watchesStay = "; watches do not fail over"

var watcherContextChange = clientv3Change{
	name: "context", assumption: "the streams of a Watcher have a context of its own type", consequence: watchesStay,
	file: "watch.go", code: "ctx, cancel := context.WithCancel(&valCtx{inctx})",
	patch: `var detached context.Context = &valCtx{inctx}
		if change == "context" { detached = context.WithoutCancel(inctx) }
		ctx, cancel := context.WithCancel(detached)`,
}

var clientv3Changes = []clientv3Change{
	watcherContextChange,
	{
		name: "fragments", assumption: "a Watcher dispatches the first fragment of a response", consequence: watchesStay,
		file: "watch.go", code: "cur = pbresp\n",
		patch: `cur = pbresp
			if change == "fragments" { cur = copyOfResponse(pbresp) }` + "\n",
	},
	{
		name: "stream login", assumption: "it logs in before each stream", consequence: watchesStay,
		file: "retry_interceptor.go", code: "err := c.getToken(ctx)",
		patch: `var err error
			if change != "stream login" { err = c.getToken(ctx) }`,
	},
	{
		name: "first login", assumption: "New makes the first login",
		file: "client.go", code: "err = client.getToken(ctx)",
		patch: `runDetachedIf(change == "first login", func() { err = client.getToken(ctx) })`,
	},
	{
		name: "dial", assumption: "Dial makes its channel on the caller's goroutine",
		consequence: "; members behind a shared endpoint are not discovered",
		file:        "client.go", code: "return c.dial(creds, grpc.WithResolvers(resolver.New(ep)))",
		patch: `var conn *grpc.ClientConn
			var err error
			runDetachedIf(change == "dial", func() { conn, err = c.dial(creds, grpc.WithResolvers(resolver.New(ep))) })
			return conn, err`,
	},
}

const patchSupport = `package clientv3

import (
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

var change = os.Getenv("` + changeVariable + `")

func copyOfResponse(r *pb.WatchResponse) *pb.WatchResponse { return proto.CloneOf(r) }

func runDetachedIf(detached bool, f func()) {
	if !detached {
		f()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	<-done
}
`

// runGo runs the go command without a network, and returns its output.
func runGo(t *testing.T, args ...string) string {
	t.Helper()
	var complaints strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "GOPROXY=off", "GOWORK=off"), &complaints
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &complaints)
	}
	return strings.TrimSpace(string(output))
}

// patchedClientv3 returns the directory of a copy of clientv3 that has all changes.
func patchedClientv3(t *testing.T) string {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(runGo(t, "list", "-m", "-f", "{{.Dir}}", clientv3Module))))
	must(t, os.WriteFile(filepath.Join(dir, "patch_support.go"), []byte(patchSupport), 0o600))
	for _, change := range clientv3Changes {
		path := filepath.Join(dir, change.file)
		source, err := os.ReadFile(path)
		must(t, err)
		if n := strings.Count(string(source), change.code); n != 1 {
			t.Fatalf("clientv3's %s has %q %d times, want once: adapt the change %q to this release", change.file, change.code, n, change.name)
		}
		must(t, os.WriteFile(path, []byte(strings.Replace(string(source), change.code, change.patch, 1)), 0o600))
	}
	return dir
}

// buildWithPatchedClientv3 returns the path of the program.
func buildWithPatchedClientv3(t *testing.T, pkg string) string {
	root, dir := filepath.Dir(runGo(t, "env", "GOMOD")), t.TempDir()
	for _, name := range []string{"go.mod", "go.sum"} {
		content, err := os.ReadFile(filepath.Join(root, name))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	modfile, program := filepath.Join(dir, "go.mod"), filepath.Join(dir, "program")
	runGo(t, "mod", "edit", "-replace", clientv3Module+"="+patchedClientv3(t), modfile)
	runGo(t, "build", "-modfile", modfile, "-buildvcs=false", "-o", program, pkg)
	return program
}

var (
	watchingLine       = regexp.MustCompile(`(?m)^watching at member (\d+)\n`)
	changedWarningLine = regexp.MustCompile(`(?m)^warning clientv3_changed: .*(\[.*)$`)
)

// runWatchOnce runs testdata/watchonce, expects its calls to work, and returns its output. While the watch is
// quiet, it calls meanwhile with the member that serves it.
func runWatchOnce(t *testing.T, c *cluster.Cluster, program string, change clientv3Change, meanwhile func(*watchTest)) string {
	w := &watchTest{T: t, cluster: c}
	cmd := exec.Command(program, append([]string{cluster.AppUser, cluster.AppPassword, "quiet"}, c.Endpoints()...)...)
	cmd.Env = append(os.Environ(), changeVariable+"="+change.name)
	app, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), "log"))
	must(t, err)
	t.Cleanup(func() {
		if app.Kill(); t.Failed() {
			t.Logf("the program says:\n%s", app.Output())
		}
	})
	eventually(t, setupTimeout, "the program watches", func() bool { return watchingLine.MatchString(app.Output()) })
	id, err := strconv.ParseUint(watchingLine.FindStringSubmatch(app.Output())[1], 10, 64)
	must(t, err)
	w.follower, w.admin = w.member(id), leaderOf(t, c).Client()
	meanwhile(w)
	w.put("quiet", "new")
	<-app.Done // The program has a timeout.
	for _, line := range []string{"read old\n", "changed to new\n"} {
		if !strings.Contains(app.Output(), line) {
			t.Errorf("the program has not printed %q", line)
		}
	}
	return app.Output()
}

// compactAndStall would end the watch if clientv3 had to resume it. Its outcome does not depend on how long a step takes.
func compactAndStall(w *watchTest) {
	const stall = 1200 * time.Millisecond
	if w.follower == leaderOf(w, w.cluster) {
		must(w, w.cluster.Transfer(w.Context(), followersOf(w, w.cluster)[0]))
		w.admin = leaderOf(w, w.cluster).Client()
	}
	w.compact(time.Second) // Nobody is ejected just after an election.
	w.sync()
	must(w, w.follower.Etcd().Freeze())
	time.Sleep(stall)
	must(w, w.follower.Etcd().Thaw())
}

func expectChangeWarnings(t *testing.T, output string, change clientv3Change) {
	t.Helper()
	var got, want []string
	for _, match := range changedWarningLine.FindAllStringSubmatch(output, -1) {
		got = append(got, match[1])
	}
	if change.assumption != "" {
		want = []string{fmt.Sprintf("[%q]%s", change.assumption, change.consequence)}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the warnings name %s, want %s", got, want)
	}
	if logged := strings.Count(output, "cause=clientv3_changed"); logged != len(want) {
		t.Errorf("the warning was logged %d times, want %d", logged, len(want))
	}
}

func TestChangedClientv3CausesAWarningAndStillWorks(t *testing.T) {
	program := buildWithPatchedClientv3(t, "./testdata/watchonce") // It would slow down the parallel tests.
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{Auth: true})
	t.Run("none", func(t *testing.T) {
		expectChangeWarnings(t, runWatchOnce(t, c, program, clientv3Change{}, func(*watchTest) {}), clientv3Change{})
	})
	for _, change := range clientv3Changes {
		t.Run(change.name, func(t *testing.T) {
			meanwhile := func(*watchTest) {}
			if change == watcherContextChange {
				meanwhile = compactAndStall
			}
			expectChangeWarnings(t, runWatchOnce(t, c, program, change, meanwhile), change)
		})
	}
}
