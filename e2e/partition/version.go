package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/report"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func describeRun(o scenario.Options) report.Run {
	return report.Run{Date: time.Now(), Command: "partition " + shellQuote(os.Args[1:]), Versions: versions(o.Etcd)}
}

// versions names everything that takes part in a run with the given etcd programs.
func versions(programs []string) string {
	own := "(devel)"
	if info, ok := debug.ReadBuildInfo(); ok {
		own = cmp.Or(info.Main.Version, own)
	}
	var servers []string
	for _, program := range programs {
		servers = append(servers, serverVersion(program))
	}
	return fmt.Sprintf("quorumwise %s, etcd %s, clientv3 %s, gRPC %s, %s %s/%s", own,
		cmp.Or(strings.Join(servers, " and "), version.Version), version.Version, grpc.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// serverVersion returns the version of an etcd program; the empty program is the built-in one.
func serverVersion(program string) string {
	if program == "" {
		return version.Version
	}
	out, _ := exec.Command(program, "--version").Output()
	_, rest, _ := strings.Cut(string(out), "etcd Version: ")
	return cmp.Or(firstLine([]byte(rest)), "unknown")
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// shellQuote joins arguments so that they can be pasted into a shell.
func shellQuote(args []string) string {
	var words []string
	for _, arg := range args {
		if !plainWord.MatchString(arg) {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		words = append(words, arg)
	}
	return strings.Join(words, " ")
}
