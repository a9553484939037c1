package load

import (
	_ "embed"
	"net"
	"os/exec"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The scripts print a [Record] per line until their standard input ends. They start one of two sets of workers.
//
// The readers are for scenarios. Three clients read, and eight watch [BeatPrefix]. Clients choose a member by chance,
// so with that many some watch is at the member that is lost.
//
// The writer is for the acceptance tests, which select it with the variable WRITER_LEASE_TTL, in seconds. It is one
// client with the library's default settings, and has these workers:
//
//	put, get      write 1, 2, 3 and so on to the key "busy", and read it
//	busy, quiet   watch that prefix
//	lease         renews the lease of the key "leased"

//go:embed others.js
var javascript string

//go:embed others.py
var python string

// Others lists the additional clients that [Config.Client] can name, which are driven by scripts. It maps each name to
// a command line that succeeds only if that client is installed.
var Others = map[string][]string{
	"etcdctl":        {"etcdctl", "version"},
	"JSON over HTTP": {"/usr/bin/python3", "--version"},
	"npm etcd3":      {"node", "-e", "require('etcd3')"},
	"python3-etcd3":  {"/usr/bin/python3", "-c", "import etcd3"},
}

// other prepares an application that uses one of them.
func (c Config) other(n cluster.Network, host string) (*exec.Cmd, error) {
	program, args := "/usr/bin/python3", []string{"-c", python}
	if c.Client == "npm etcd3" {
		program, args = "node", []string{"-e", javascript}
	}
	args = append(args, c.Client)
	if c.Gateway != "" {
		args = append(args, c.Gateway)
	} else {
		args = append(args, c.Endpoints...)
	}
	cmd, err := n.Command(host, program, args...)
	if err == nil {
		direct := "127.0.0.1"
		for _, endpoint := range c.Endpoints {
			ip, _, _ := net.SplitHostPort(endpoint)
			direct += "," + ip
		}
		cmd.Env = append(cmd.Env, "NO_PROXY="+direct, "no_proxy="+direct)
		if c.Gateway != "" && !c.GRPC {
			cmd.Env = append(cmd.Env, "BEHIND_RELAY=1")
		}
	}
	return cmd, err
}
