package leaderloss

import (
	"fmt"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// Deployment is how the cluster is set up. The zero value is a plain list of endpoints.
type Deployment struct {
	Shims, TLS, Passwords, Balancer bool
}

// ParseDeployment reads "plain", or a list such as "shims,tls,passwords,lb".
func ParseDeployment(text string) (d Deployment, err error) {
	for word := range strings.SplitSeq(text, ",") {
		switch word {
		case "plain":
		case "shims":
			d.Shims = true
		case "tls":
			d.TLS = true
		case "passwords":
			d.Passwords = true
		case "lb":
			d.Balancer = true
		default:
			return Deployment{}, fmt.Errorf("deployment %q: want plain, or any of shims, tls, passwords and lb, separated by commas", word)
		}
	}
	return d, nil
}

func (d Deployment) clusterConfig(network cluster.Network, dir string) cluster.Config {
	cfg := cluster.Config{
		Network: network, Dir: dir, Members: members, TLS: d.TLS, Auth: d.Passwords,
		StandardPorts: true,                        // Clients find the shims, and faults affect discovered members.
		EtcdFlags:     []string{"--bcrypt-cost=4"}, // A login must not take the CPU from the election.
	}
	if d.Shims {
		cfg.Shims = members
	}
	if d.Balancer {
		cfg.Topology = cluster.Balancer
	}
	return cfg
}

func (d Deployment) gatewayFlags(c *cluster.Cluster) []string {
	flags := append(c.ClientFlags(), "--grpc")
	if d.TLS {
		server := c.Members()[0].Certs() // Every member's certificate names the clients' host too.
		flags = append(flags, "--cert-file", server.Cert, "--key-file", server.Key, "--trusted-ca-file", server.CA, "--lend-certificate")
	}
	return flags
}
