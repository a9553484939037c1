package command

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// flagsOfGRPCProxy reads the source of the etcd in go.mod, which does not export the command.
func flagsOfGRPCProxy(t *testing.T) (names []string) {
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.Dir}}", "go.etcd.io/etcd/server/v3/etcdmain").Output()
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "grpc_proxy.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`Flags\(\)\.\w+\([^"]*"([^"]+)"`).FindAllStringSubmatch(string(source), -1) {
		names = append(names, match[1])
	}
	slices.Sort(names)
	return names
}

func TestEveryFlagOfGRPCProxyGetsAnAnswer(t *testing.T) {
	names := flagsOfGRPCProxy(t)
	if answered := slices.Sorted(maps.Keys(grpcProxyFlags)); !slices.Equal(names, answered) {
		t.Fatalf("grpc-proxy has the flags\n%v\nbut we answer\n%v", names, answered)
	}
	ours := newGatewayCommand().Flags()
	for _, name := range names {
		advice := regexp.QuoteMeta(grpcProxyFlags[name])
		expectExit(t, 3, "'quorumshim gateway --grpc'.*\n  --"+name+": "+advice+"\n$", "grpc-proxy", "start", "--"+name+"=secret")
		isOurs := ours.Lookup(name) != nil
		if isOurs != strings.HasPrefix(advice, "keep it") {
			t.Errorf("the gateway has --%s: %v, but the advice is: %s", name, isOurs, advice)
		}
		if !isOurs {
			expectExit(t, 3, "--"+name+" is a flag of etcd's grpc-proxy: "+advice, "gateway", "--"+name+"=secret")
		}
		for _, match := range regexp.MustCompile(`--([a-z-]+)`).FindAllStringSubmatch(advice, -1) {
			if ours.Lookup(match[1]) == nil {
				t.Errorf("the advice for --%s names %s, which the gateway lacks", name, match[0])
			}
		}
	}
}

func TestGRPCProxyCommandRepeatsOnlyItsFlags(t *testing.T) {
	expectExit(t, 3, `^quorumshim: the equivalent .*\n$`, "grpc-proxy")
	expectExit(t, 3, `^quorumshim: the equivalent .*\n$`, "grpc-proxy", "start", "--help")
	expectExit(t, 3, `^quorumshim: the equivalent .*\n  --endpoints: keep it\n  --debug: use --log-level debug\n$`,
		"grpc-proxy", "start", "--endpoints", "http://a:secret@b", "--secret", "namespace", "--debug")
}

func TestOnlyTheGatewayAnswersFlagsOfGRPCProxy(t *testing.T) {
	expectExit(t, 3, "unknown flag: --namespace", "serve", "--namespace=a")
}
