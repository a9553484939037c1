package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// clusterFlags describe the cluster that a command starts.
type clusterFlags struct {
	etcd     string
	mix      bool
	network  string
	tls      bool
	auth     bool
	topology string
}

func (s *clusterFlags) register(f *pflag.FlagSet) {
	f.StringVar(&s.etcd, "etcd", "", "etcd `program` that the members run, 3.4 or later (default: the one built in)")
	f.BoolVar(&s.mix, "version-mix", false, "alternate the members between the binary of --etcd and the built-in etcd")
	f.StringVar(&s.network, "network", "relay", "how faults are injected: relay (TCP proxies on loopback) or hosts (network namespaces; needs Linux and root)")
	f.BoolVar(&s.tls, "tls", false, "members and shims require mutual TLS")
	f.BoolVar(&s.auth, "auth", false, "members require a password; applications log in without the root role")
	f.StringVar(&s.topology, "topology", string(cluster.List), `how clients find the members: list (an endpoint per member), dns (one name with an A record per member),
lb (a TCP load balancer), lb-advertised (the members also advertise the load balancer)
or lb-only (the members are reachable only through the load balancer)`)
}

// options validates the flags. The caller sets the directory.
func (s clusterFlags) options() (o scenario.Options, err error) {
	if s.mix && s.etcd == "" {
		return o, errors.New("--version-mix mixes the built-in etcd with another one: name that with --etcd")
	}
	o.TLS, o.Auth, o.Topology = s.tls, s.auth, cluster.Topology(s.topology)
	if err := o.Topology.Validate(); err != nil {
		return o, fmt.Errorf("--%w", err)
	}
	switch s.network {
	case "relay":
	case "hosts":
		o.Hosts = true
		n, err := cluster.NewHosts()
		if err != nil {
			return o, err
		}
		if err := n.Close(); err != nil {
			return o, err
		}
	default:
		return o, fmt.Errorf("--network %q: want relay or hosts", s.network)
	}
	if s.etcd != "" {
		if s.etcd, err = checkEtcd(s.etcd); err != nil {
			return o, err
		}
		o.Etcd = []string{s.etcd}
		if s.mix {
			o.Etcd = append(o.Etcd, "")
		}
	}
	return o, nil
}

var etcdVersion = regexp.MustCompile(`etcd Version: (\d+)\.(\d+)\.`)

// checkEtcd finds the program and makes sure that it is an etcd of 3.4 or later.
func checkEtcd(program string) (string, error) {
	path, err := exec.LookPath(program)
	if err != nil {
		return "", fmt.Errorf("--etcd: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "--version")
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	v := etcdVersion.FindStringSubmatch(string(out))
	if v == nil {
		return "", fmt.Errorf("--etcd %s is no etcd server: '%s --version' says %q (%v)", program, program, firstLine(out), err)
	}
	major, _ := strconv.Atoi(v[1])
	minor, _ := strconv.Atoi(v[2])
	if major < 3 || major == 3 && minor < 4 {
		return "", fmt.Errorf("--etcd %s is version %s.%s: want 3.4 or later", program, v[1], v[2])
	}
	return filepath.Abs(path)
}

func firstLine(text []byte) string {
	line, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	return line
}
