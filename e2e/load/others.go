package load

import (
	_ "embed"
	"net"
	"os/exec"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

//go:embed others.js
var javascript string

//go:embed others.py
var python string

// Others are clients of other languages, and a command that fails where they are not installed.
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
