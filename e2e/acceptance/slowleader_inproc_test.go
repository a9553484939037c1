//go:build acceptance

package acceptance

import (
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/servershim"
	"github.com/quorumwise/quorumwise/servershim/inproc"
)

const slowLeaderRole = "embedded-etcd"

func init() { roles[slowLeaderRole] = slowLeaderRunEmbedded }

// slowLeaderRunEmbedded is a program that embeds etcd with a shim, and takes etcd's flags.
func slowLeaderRunEmbedded() {
	cfg, flags := embed.NewConfig(), flag.NewFlagSet("etcd", flag.ExitOnError)
	cfg.AddFlags(flags)
	flags.Parse(os.Args[1:])
	urls := func(name string) types.URLs {
		return types.MustNewURLs(strings.Split(flags.Lookup(name).Value.String(), ","))
	}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = urls("listen-client-urls"), urls("advertise-client-urls")
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = urls("listen-peer-urls"), urls("initial-advertise-peer-urls")
	etcd, err := inproc.StartEtcd(cfg, servershim.Options{MoveSlowLeader: true, Handover: true})
	if err != nil {
		log.Fatal(err)
	}
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt)
	<-interrupted
	etcd.Close()
}

// slowLeaderEmbeddedProgram returns a script that runs this test binary in that role.
func slowLeaderEmbeddedProgram(t *testing.T) string {
	network := cluster.NewRelays()
	defer network.Close()
	cmd, err := cluster.Role(network, cluster.ClientHost, slowLeaderRole)
	must(t, err)
	variable := cmd.Env[slices.IndexFunc(cmd.Env, func(v string) bool { return strings.HasSuffix(v, "="+slowLeaderRole) })]
	program := filepath.Join(t.TempDir(), "etcd")
	must(t, os.WriteFile(program, fmt.Appendf(nil, "#!/bin/sh\nexport %s\nexec %q \"$@\"\n", variable, cmd.Path), 0o755))
	return program
}

func TestSlowLeaderIsReplacedInProcess(t *testing.T) {
	r := slowLeaderStart(t, cluster.Config{Etcd: []string{slowLeaderEmbeddedProgram(t)}, TLS: true, Auth: true})
	r.expectRecovery(slowLeaderSlowDisk)
	eventually(t, shimTimeout, "the figures are logged", func() bool { return strings.Contains(r.leader.Etcd().Output(), "target_disk_latency=") })
}
