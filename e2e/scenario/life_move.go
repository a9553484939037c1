package scenario

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"path/filepath"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
)

// strangerHost gets the connections to the old address of a member. It refuses them unless a stranger runs there.
const strangerHost = "stranger"

// moveInTurn restarts members at new addresses, and lets the cluster's name follow each. It needs the simulation. Only
// clients see a move: the peers keep their links, and the member still advertises its old URL.
func (s *Stage) moveInTurn(ctx context.Context, life draw.Life, members []*cluster.Member) error {
	if life.Stranger {
		if err := s.startStranger(); err != nil {
			return err
		}
	}
	newHosts := map[*cluster.Member]string{}
	for _, m := range members {
		newHosts[m] = m.Name + "-moved"
		if err := s.move(ctx, life, m, newHosts[m]); err != nil {
			return err
		}
		clock.Sleep(ctx, life.DNSDelay)
		if err := s.publishAddresses(newHosts); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stage) move(ctx context.Context, life draw.Life, m *cluster.Member, newHost string) error {
	m.Etcd().Kill()
	if m.HasShim {
		m.Shim().Kill()
	}
	s.options.simulation.RedirectClients(m.Name, strangerHost)
	s.options.simulation.RedirectClients(newHost, m.Name)
	clock.Sleep(ctx, life.Down)
	if m.HasShim {
		if err := m.StartShim(); err != nil {
			return err
		}
	}
	if err := m.Start(); err != nil {
		return err
	}
	return m.Ready(ctx)
}

// publishAddresses sets the records of the cluster's name, given the hosts of the members that have moved.
func (s *Stage) publishAddresses(newHosts map[*cluster.Member]string) error {
	var addresses []netip.Addr
	for _, m := range s.aimedFirst(s.Cluster.Members()) {
		endpoint, err := s.Network.Listen(cmp.Or(newHosts[m], m.Name), cluster.ClientPort)
		if err != nil {
			return err
		}
		address, err := netip.ParseAddrPort(endpoint)
		if err != nil {
			return err
		}
		addresses = append(addresses, address.Addr())
	}
	cluster.SetRecords(s.Cluster.Name(), addresses...)
	s.note("DNS follows")
	return nil
}

// startStranger starts a cluster of one member, without passwords. The simulated network kills it when it is closed.
func (s *Stage) startStranger() error {
	clients, clientErr := s.Network.Listen(strangerHost, cluster.ClientPort)
	peers, peerErr := s.Network.Listen(strangerHost, cluster.PeerPort)
	advertised, advertisedErr := s.Network.Dial("", strangerHost, cluster.PeerPort)
	if err := errors.Join(clientErr, peerErr, advertisedErr); err != nil {
		return err
	}
	dir := filepath.Join(s.options.Dir, strangerHost)
	cmd, err := cluster.Role(s.Network, strangerHost, "etcd", "--name", strangerHost, "--data-dir", dir, "--log-level", "warn",
		"--listen-client-urls", "http://"+clients, "--advertise-client-urls", "http://"+clients,
		"--listen-peer-urls", "https://"+peers, "--initial-advertise-peer-urls", "https://"+advertised)
	if err != nil {
		return err
	}
	_, err = cluster.Spawn(cmd, dir+"-etcd.log")
	return err
}
