//go:build acceptance && linux

package maintenance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/manual"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

const (
	secondPassword = "second-password"
	listProcesses  = "pidof quorumshim | xargs -n 1 | sort"
	// countEndedStreams prints how many watch and keepalive streams of its clients the first gateway has seen end.
	countEndedStreams = `curl -fs 127.0.0.1:23791/metrics | awk '/^grpc_server_handled_total.*"(Watch|LeaseKeepAlive)"/ { n += $NF } END { print n+0 }'`
)

func TestChoresNeedNoRestart(t *testing.T) {
	s := newSite(t, secure)
	s.install()
	s.leaveDropIn()
	spare := s.addHost("d")
	spare.installDeb(currentDeb)
	remaining := []*host{s.app, s.members[0], s.members[1]}

	// A direct client is left out. Its concurrent calls do not share a login, and their password checks can overload this machine.
	s.underLoad("new passwords, a new certificate and a new member", protected, func() {
		var processes []string
		for _, h := range remaining {
			processes = append(processes, h.run(listProcesses))
		}
		ended := s.app.run(countEndedStreams)

		s.changePasswords()
		s.renewCertificate()
		s.replaceLastMember(spare)

		s.app.expect(countEndedStreams, ended)
		for i, h := range remaining {
			h.expect(listProcesses, processes[i])
		}
	}).expectNoLoss(t)

	// Only a shim that has logged in with its new password can hand over.
	s.settle()
	leader := s.leader()
	leader.expectHandover(func() { leader.run("systemctl restart etcd") })
}

// leaveDropIn follows the manual's recipe for keys on a host that has the drop-in tls.conf, and turns discovery on.
func (s *site) leaveDropIn() {
	s.app.run("sed -i /^QUORUMSHIM_PASSWORD=/d " + gatewaySettings)
	s.app.appendTo(gatewaySettings, "QUORUMSHIM_CLUSTER=true")
	s.app.run("cp /etc/quorumshim/* /; echo " + firstPassword + " >/gateway.password")
	s.app.follow("sudo groupadd --force --system quorumshim-keys")
	s.app.run("systemctl restart quorumshim-gateway@23792")
	s.awaitGateways("a", "b", "c")
}

// awaitGateways waits until both gateways use exactly these members, and have no warning.
func (s *site) awaitGateways(members ...string) {
	want := strings.Join(members, ":2379 healthy ") + ":2379 healthy"
	for _, metrics := range []string{"127.0.0.1:23791", "127.0.0.1:23793"} {
		s.app.await(fmt.Sprintf(`got=$(curl -fs %s/health | sort | xargs); echo "$got"; test "$got" = '%s'`, metrics, want))
	}
}

func (s *site) etcdctl() string { return "etcdctl" + s.adminFlags("a:2379") }

func (s *site) changePasswords() {
	variables := "export ETCDCTL_ENDPOINTS=https://a:2379 ETCDCTL_CACERT=/etc/quorumshim/ca.pem ETCDCTL_USER=" + rootLogin + "\n"
	s.app.run(variables + manual.CodeBlock(s.t, "install.md", "(umask 077; openssl rand -hex 16 > gateway.password)"))
	time.Sleep(2 * time.Second)
	for _, m := range s.members {
		m.run("echo " + secondPassword + " >" + shimPasswordFile)
	}
	s.app.run("echo " + secondPassword + " | " + s.etcdctl() + " user passwd shim --interactive=false")
	time.Sleep(10 * time.Second) // Every process has to log in again by then.
}

func (s *site) renewCertificate() {
	renewed, err := testcert.Issue(testcert.Request{Issuer: s.ca, CommonName: "renewed", Hosts: []string{"127.0.0.1"}})
	must(s.t, err)
	s.app.run("rm /server.pem /server.key")
	s.app.appendTo("/server.pem", string(renewed.CertPEM))
	s.app.appendTo("/server.key", string(renewed.KeyPEM))
	s.app.follow("sudo install -m 640 -g quorumshim-keys -t /etc/quorumshim-gateway server.pem server.key")
	for _, gateway := range []string{s.gateway, secondGateway} {
		s.app.run("curl -fsv --cacert /ca.pem https://" + gateway + "/version 2>&1 | grep 'subject: CN=renewed'")
	}
}

// replaceLastMember takes the steps of docs/install.md.
func (s *site) replaceLastMember(added *host) {
	old := s.members[len(s.members)-1]
	idOf := func(m *host) string {
		return fmt.Sprintf("$(%s member list | awk -F, '$4 ~ \"//%s:\" { print $1 }')", s.etcdctl(), m.name)
	}
	s.app.await(fmt.Sprintf("%s member add %s --learner --peer-urls http://%[2]s:2380", s.etcdctl(), added.name))
	s.members = append(s.members, added)
	added.appendTo("/etc/default/etcd", "ETCD_INITIAL_CLUSTER_STATE=existing")
	s.startMember(added)
	s.app.await(s.etcdctl() + " member promote " + idOf(added))
	added.await("systemctl is-active etcd")
	s.installShim(added, secondPassword)
	s.awaitGateways("a", "b", "c", "d")

	if s.leader() == old {
		s.app.run("etcdctl" + s.adminFlags(old.name+":2379") + " move-leader " + idOf(s.members[0]))
	}
	s.app.await(s.etcdctl() + " member remove " + idOf(old))
	old.run("systemctl stop etcd")
	s.members = slices.DeleteFunc(s.members, func(m *host) bool { return m == old })
	time.Sleep(5 * time.Second)
	s.app.expect("journalctl --unit 'quorumshim*' | grep -E 'login_failed|leader_unknown'", "")
}
