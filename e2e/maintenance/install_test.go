//go:build acceptance && linux

package maintenance

import (
	"strings"

	"github.com/quorumwise/quorumwise/e2e/internal/manual"
)

const (
	gatewaySettings  = "/etc/quorumshim-gateway.env"
	shimPasswordFile = "/etc/quorumshim/password"
	secondGateway    = "127.0.0.1:23792"

	listActiveUnits  = "systemctl list-units --no-legend --plain 'quorumshim*'"
	listEnabledUnits = "find /etc/systemd/system -type l -name 'quorumshim*'"
)

// follow runs the commands of docs/install.md that begin with the given lines.
func (h *host) follow(firstLines ...string) {
	h.t.Helper()
	h.run(manual.CodeBlock(h.t, "install.md", strings.Join(firstLines, "\n")))
}

// installDeb fails if dpkg asks a question, as it does when a package changes a file that the user has edited.
func (h *host) installDeb(deb input) { h.run("sudo dpkg -i " + deb.onHost()) }

// install puts a shim beside each member, and two gateways on the applications' host.
func (s *site) install() {
	for _, h := range s.hosts() {
		h.installDeb(currentDeb)
		h.expect(listActiveUnits+"; "+listEnabledUnits, "")
	}
	for _, m := range s.members {
		s.installShim(m, firstPassword)
	}
	s.installGateways(s.app)
	s.settle()
}

// installShim uses the password only in a secure site.
func (s *site) installShim(m *host, password string) {
	m.follow("test -e /etc/quorumshim.env || sudo install -m 600 /usr/share/doc/quorumshim/servershim/deploy/quorumshim.env /etc")
	if s.setup == secure {
		// Every line of the example is uncommented, so that one which sets no flag is logged.
		m.run(`sed -i 's/^#QUORUMSHIM/QUORUMSHIM/; s,CACERT=,&/etc/quorumshim/ca.pem,' /etc/quorumshim.env`)
		m.run("echo " + password + " | install -m 600 -o etcd /dev/stdin " + shimPasswordFile)
	}
	m.follow("sudo systemctl enable --now quorumshim")
	m.await("curl -fs 127.0.0.1:9378/metrics")
	m.expect("journalctl --unit quorumshim | grep 'is ignored'", "")
	m.expect(`nsenter --mount --target $(systemctl show --value --property MainPID quorumshim) touch /var/lib/etcd/default/file 2>&1 | grep -o Read-only`, "Read-only")
}

// installGateways also takes the manual's step for clients that follow the member list.
func (s *site) installGateways(h *host) {
	h.appendTo(gatewaySettings, manual.CodeBlock(s.t, "install.md", "QUORUMSHIM_ADVERTISE_CLIENT_URL=auto"))
	h.follow("sudo tee -a " + gatewaySettings + " <<EOF")
	if s.setup == secure {
		s.secureGateway(h)
		h.appendTo("/etc/systemd/system/quorumshim-gateway.socket.d/override.conf", manual.CodeBlock(s.t, "install.md", "[Socket]"))
		h.run("systemctl daemon-reload; systemctl restart quorumshim-gateway.socket")
		s.gateway = "127.0.0.1:2379"
	}
	h.follow("sudo tee /etc/quorumshim-gateway@23792.env <<EOF")
	for gateway, metrics := range map[string]string{s.gateway: "127.0.0.1:23791", secondGateway: "127.0.0.1:23793"} {
		h.expect(s.listClientURLs(gateway), s.url(gateway))
		h.await("curl -fs " + metrics + "/metrics | grep '^quorumwise_gateway_members.*\"healthy\"'")
	}
}

// secureGateway uses the drop-in tls.conf, which is for keys that only root may read.
func (s *site) secureGateway(h *host) {
	h.appendTo(gatewaySettings, "QUORUMSHIM_USER=gateway", "QUORUMSHIM_PASSWORD="+firstPassword)
	h.run(`cd /usr/share/doc/quorumshim
		install -D -m 644 servershim/deploy/quorumshim-gateway.tls.conf /etc/systemd/system/quorumshim-gateway.service.d/tls.conf
		systemctl daemon-reload
		systemctl restart quorumshim-gateway`)
	h.run("cd /etc/systemd/system; cp -r quorumshim-gateway.service.d quorumshim-gateway@.service.d")
}

// listClientURLs returns a script that prints the distinct client URLs in a gateway's member list.
func (s *site) listClientURLs(gateway string) string {
	return "etcdctl member list" + s.adminFlags(gateway) + " | cut -d, -f5 | sort -u | xargs"
}

// remove removes the package, and requires that nothing of it runs or would start again.
func (h *host) remove() {
	h.follow("sudo dpkg -r quorumshim")
	h.expect(listActiveUnits+"; "+listEnabledUnits+"; pidof quorumshim", "")
}
