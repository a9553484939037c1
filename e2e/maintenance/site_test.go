//go:build acceptance && linux

package maintenance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// setup says how a site's etcd is installed.
type setup string

const (
	plain  setup = "plain"  // Debian's etcd, without TLS or passwords.
	secure setup = "secure" // The etcd of go.mod in Debian's unit, with TLS and passwords.
)

// These are for a secure site. firstPassword is that of the users gateway and shim.
const (
	rootLogin     = cluster.RootUser + ":" + cluster.RootPassword
	firstPassword = "first-password"
)

// site is an etcd cluster on the hosts a, b and c, as the manual calls them, and the host app. It begins without quorumwise.
type site struct {
	t       *testing.T
	setup   setup
	network cluster.Network
	members []*host
	app     *host
	ca      *testcert.Pair // It is nil in a plain site.
	certs   cluster.Certs  // It is zero in a plain site.
	gateway string         // The address of the first gateway on each host that has one.
}

func newSite(t *testing.T, setup setup) *site {
	inputDirectory(t)
	network, err := cluster.NewHosts()
	must(t, err)
	t.Cleanup(func() { must(t, network.Close()) })
	s := &site{t: t, setup: setup, network: network, gateway: "127.0.0.1:23790"}
	for _, name := range []string{"a", "b", "c"} {
		s.members = append(s.members, newHost(t, network, name))
	}
	s.app = newHost(t, network, "app")
	for _, h := range s.hosts() {
		h.boot()
		h.appendTo("/etc/hosts", "127.0.0.1 localhost")
		for _, other := range s.hosts() {
			h.appendTo("/etc/hosts", other.ip+" "+other.name)
		}
	}
	if setup == secure {
		s.issueCertificates()
	}
	s.startEtcd()
	if setup == secure {
		s.enablePasswords()
	}
	return s
}

func (s *site) hosts() []*host { return append(slices.Clone(s.members), s.app) }

func (s *site) url(address string) string {
	if s.setup == secure {
		return "https://" + address
	}
	return "http://" + address
}

// issueCertificates gives all hosts one certificate, in the files that the manual names for the gateway.
func (s *site) issueCertificates() {
	ca, err := testcert.Issue(testcert.Request{CommonName: "ca"})
	must(s.t, err)
	s.ca = ca
	names := []string{"127.0.0.1", "d"} // The last is that of a spare host.
	for _, m := range s.members {
		names = append(names, m.name, m.ip)
	}
	server, err := testcert.Issue(testcert.Request{Issuer: ca, CommonName: "server", Hosts: names})
	must(s.t, err)
	dir := s.t.TempDir()
	s.certs = cluster.Certs{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "server.pem"), Key: filepath.Join(dir, "server.key")}
	for file, content := range map[string][]byte{s.certs.CA: ca.CertPEM, s.certs.Cert: server.CertPEM, s.certs.Key: server.KeyPEM} {
		must(s.t, os.WriteFile(file, content, 0o600))
	}
	for _, h := range s.hosts() {
		s.copyCertificates(h)
	}
}

func (s *site) copyCertificates(h *host) {
	for _, file := range []string{s.certs.CA, s.certs.Cert, s.certs.Key} {
		content, err := os.ReadFile(file)
		must(s.t, err)
		h.appendTo("/etc/quorumshim/"+filepath.Base(file), string(content))
	}
	h.run("chown etcd /etc/quorumshim/*; chmod 600 /etc/quorumshim/*")
}

// addHost boots another host of a secure site, which is no member yet.
func (s *site) addHost(name string) *host {
	added := newHost(s.t, s.network, name)
	added.boot()
	added.appendTo("/etc/hosts", "127.0.0.1 localhost", added.ip+" "+added.name)
	for _, other := range s.hosts() {
		added.appendTo("/etc/hosts", other.ip+" "+other.name)
		other.appendTo("/etc/hosts", added.ip+" "+added.name)
	}
	s.copyCertificates(added)
	return added
}

// startMember does not wait for etcd, which needs the other members to start.
func (s *site) startMember(m *host) {
	var peers []string
	for _, peer := range s.members {
		peers = append(peers, peer.name+"=http://"+peer.name+":2380")
	}
	m.appendTo("/etc/default/etcd",
		"ETCD_NAME="+m.name,
		"ETCD_LISTEN_CLIENT_URLS="+s.url("0.0.0.0:2379"),
		"ETCD_ADVERTISE_CLIENT_URLS="+s.url(m.name+":2379"),
		"ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380",
		"ETCD_INITIAL_ADVERTISE_PEER_URLS=http://"+m.name+":2380",
		"ETCD_INITIAL_CLUSTER="+strings.Join(peers, ","))
	if s.setup == secure {
		m.appendTo("/etc/default/etcd", "ETCD_CERT_FILE=/etc/quorumshim/server.pem", "ETCD_KEY_FILE=/etc/quorumshim/server.key")
		m.run("ln -sf " + currentEtcd.onHost() + " /usr/bin/etcd")
	}
	m.run("systemctl enable --now --no-block etcd")
}

func (s *site) startEtcd() {
	for _, m := range s.members {
		s.startMember(m)
	}
	for _, m := range s.members {
		m.await("systemctl is-active etcd")
	}
	s.t.Log(s.members[0].run("etcd --version | head -n 1"))
}

func (s *site) enablePasswords() {
	s.members[0].run(fmt.Sprintf(`export ETCDCTL_ENDPOINTS=https://a:2379 ETCDCTL_CACERT=/etc/quorumshim/ca.pem
		etcdctl user add root:%s
		etcdctl user add %s:%s
		etcdctl role add all
		etcdctl role grant-permission all --prefix readwrite ''
		etcdctl user grant-role %[2]s all
		etcdctl user add gateway:%[4]s
		etcdctl user add shim:%[4]s
		etcdctl role add root
		etcdctl user grant-role root root
		etcdctl user grant-role shim root
		etcdctl auth enable`, cluster.RootPassword, cluster.AppUser, cluster.AppPassword, firstPassword))
}

// adminFlags let etcdctl and quorumshim act as root.
func (s *site) adminFlags(address string) string {
	flags := " --endpoints " + s.url(address)
	if s.setup == secure {
		flags += " --cacert /etc/quorumshim/ca.pem --user " + rootLogin
	}
	return flags
}

// clientConfig is for a client on this machine, which no fault touches.
func (s *site) clientConfig(members ...*host) clientv3.Config {
	cfg := clientv3.Config{Logger: zap.NewNop(), DialTimeout: 5 * time.Second, DialOptions: []grpc.DialOption{grpc.WithNoProxy()}}
	for _, m := range members {
		cfg.Endpoints = append(cfg.Endpoints, m.ip+":2379")
	}
	if s.setup == secure {
		var err error
		cfg.TLS, err = s.certs.Config()
		must(s.t, err)
		cfg.Username, cfg.Password = cluster.RootUser, cluster.RootPassword
	}
	return cfg
}

func (s *site) status(m *host) (*pb.StatusResponse, error) {
	cli, err := clientv3.New(s.clientConfig(m))
	if err != nil {
		return nil, err
	}
	defer cli.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	return pb.NewMaintenanceClient(cli.ActiveConnection()).Status(ctx, new(pb.StatusRequest))
}

func (s *site) leader() (leader *host) {
	await(s.t, func() error {
		for _, m := range s.members {
			if status, err := s.status(m); err == nil && status.Leader == status.Header.MemberId {
				leader = m
				return nil
			}
		}
		return errors.New("no member leads")
	})
	return leader
}

func (s *site) makeLeader(m *host) {
	status, err := s.status(m)
	must(s.t, err)
	s.leader().run(fmt.Sprintf("etcdctl move-leader %x", status.Header.MemberId))
}

func (s *site) follower() *host {
	return s.members[(slices.Index(s.members, s.leader())+1)%len(s.members)]
}

// settle waits until every member is healthy, as an operator does between two restarts. The pause lets the clients reconnect.
func (s *site) settle() {
	s.app.await("quorumshim status --cluster" + s.adminFlags("a:2379"))
	time.Sleep(2 * time.Second)
}

// setPeerFault applies a fault between one member and the others.
func (s *site) setPeerFault(m *host, fault cluster.Fault) {
	for _, peer := range s.members {
		if peer != m {
			must(s.t, errors.Join(s.network.Set(m.name, peer.name, fault), s.network.Set(peer.name, m.name, fault)))
		}
	}
}
