//go:build acceptance && linux

package programs

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// setupTimeout bounds steps that are not under test. It is generous because tests share the machine.
const setupTimeout = 2 * time.Minute

// The addresses that docs/programs.md uses.
const (
	pageGateway       = "127.0.0.1:23790"
	pageMetrics       = "127.0.0.1:23791"
	pageSecondGateway = "127.0.0.1:23792"
	pageSecondMetrics = "127.0.0.1:23793"
	pageMembers       = "a:2379,b:2379,c:2379"
)

func TestMain(m *testing.M) {
	cluster.Main(nil)
	os.Exit(m.Run())
}

// stage is a cluster of three members with its gateways.
type stage struct {
	*testing.T
	cluster *cluster.Cluster
	admin   *clientv3.Client // It is root, opens no stream, and fails over.

	// Only Patroni and kube-apiserver use the second gateway.
	gateway, secondGateway *gateway
}

// newStage starts the cluster. The caller starts the gateways that it needs.
func newStage(t *testing.T, cfg cluster.Config) *stage {
	relays := cluster.NewRelays()
	t.Cleanup(func() { must(t, relays.Close()) })
	cfg.Network, cfg.Dir, cfg.StandardPorts = relays, t.TempDir(), true
	cfg.Etcd = []string{os.Getenv("QUORUMWISE_WATCH_ETCD")}
	s := &stage{T: t}
	var err error
	s.cluster, err = cluster.Start(s.setupContext(), cfg)
	must(t, err)
	t.Cleanup(func() { must(t, s.cluster.Close()) })
	s.connectAdmin()
	s.gateway, s.secondGateway = s.newGateway(23790), s.newGateway(23792)
	return s
}

func (s *stage) connectAdmin() {
	admin, err := client.New(s.cluster.AdminConfig(), client.WithLogger(slog.New(slog.DiscardHandler)))
	must(s, err)
	s.Cleanup(func() { admin.Close() })
	s.admin = admin
}

func (s *stage) setupContext() context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), setupTimeout)
	s.Cleanup(cancel)
	return ctx
}

// listen returns the free loopback address that stands for a port of a host.
func (s *stage) listen(host string, port cluster.Port) string {
	address, err := s.cluster.Network().Listen(host, port)
	must(s, err)
	return address
}

// spawn starts a process that ends with the test. If the test fails, it prints the end of the log.
func (s *stage) spawn(name string, cmd *exec.Cmd) *cluster.Process {
	p, err := cluster.Spawn(cmd, filepath.Join(s.TempDir(), "log"))
	must(s, err)
	s.Cleanup(func() {
		p.Kill()
		if output := p.Output(); s.Failed() {
			s.Logf("the log of %s ends with:\n%s", name, output[max(0, len(output)-2000):])
		}
	})
	return p
}

func hasExited(p *cluster.Process) bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// await ends the test unless the condition comes to hold.
func (s *stage) await(what string, condition func() bool) {
	s.Helper()
	if !holdsWithin(s.Context(), setupTimeout, condition) {
		s.Fatalf("not within %v: %s", setupTimeout, what)
	}
}

func holdsWithin(ctx context.Context, timeout time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !condition() {
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return false
		}
	}
	return true
}

func (s *stage) leader() *cluster.Member {
	leader, err := s.cluster.Leader(s.setupContext())
	must(s, err)
	return leader
}

func (s *stage) others(m *cluster.Member) []*cluster.Member {
	return slices.DeleteFunc(s.cluster.Members(), func(other *cluster.Member) bool { return other == m })
}

// streams returns how many streams of one of etcd's methods are open at a member. JSON requests count too.
func (s *stage) streams(m *cluster.Member, method string) int {
	labels := []string{`grpc_method="` + method + `"`, `grpc_type="bidi_stream"`}
	ended, err := m.Metric(s.Context(), "grpc_server_handled_total", labels...)
	must(s, err)
	started, err := m.Metric(s.Context(), "grpc_server_started_total", labels...)
	must(s, err)
	return int(started - ended)
}

func (s *stage) put(key, value string) {
	_, err := s.admin.Put(s.setupContext(), key, value)
	must(s, err)
}

// recipe returns the first code block under a heading of docs/programs.md.
func recipe(t testing.TB, heading string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/programs.md")
	must(t, err)
	block := regexp.MustCompile("(?ms)^#+ " + regexp.QuoteMeta(heading) + "\n.*?^```\\w+\n(.*?)^```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("docs/programs.md has no code block under the heading %q", heading)
	}
	return string(block[1])
}

// replace takes pairs of old and new text. It fails if an old one is missing, because the program
// would then run with an address or directory that is not the test's.
func replace(t testing.TB, text string, pairs ...string) string {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("this recipe lacks %q:\n%s", pair[0], text)
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// setting returns one of the variables in doc_test.go, or skips the test. A step of CI has to set those of the tests that it runs.
func setting(t testing.TB, variable string) string {
	value := os.Getenv(variable)
	if value == "" && os.Getenv("QUORUMWISE_CI_DIR") != "" {
		t.Fatalf("%s is not set: set it in the step that runs this test", variable)
	}
	if value == "" {
		t.Skipf("%s is not set: run .ci/run programs libraries", variable)
	}
	return value
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("is not one of the short cases")
	}
}

// request returns the body of a response, and an error unless its status is one of success. The headers
// are pairs of name and value. Go sends nothing for a loopback address to a proxy.
func request(ctx context.Context, method, url, body string, headers ...string) (string, error) {
	return requestWith(ctx, http.DefaultClient, method, url, body, headers...)
}

func requestWith(ctx context.Context, cli *http.Client, method, url, body string, headers ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	for header := range slices.Chunk(headers, 2) {
		req.Header.Set(header[0], header[1])
	}
	resp, err := cli.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("status %d: %.200s", resp.StatusCode, strings.TrimSpace(string(answer)))
	}
	return string(answer), err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
