//go:build acceptance && linux

package maintenance

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// applicationUnit knows nothing of the gateway's units. It writes once as soon as it starts, and once late in its stop.
const applicationUnit = `[Unit]
After=network.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'etcdctl --endpoints 127.0.0.1:23790 put application start >>/var/log/application'
ExecStop=/bin/sh -c 'sleep 2; etcdctl --endpoints 127.0.0.1:23790 put application stop >>/var/log/application'
[Install]
WantedBy=multi-user.target`

func TestUpgradedHostsRebootAndStayProtected(t *testing.T) {
	s := newSite(t, plain)
	s.installPreviousRelease()
	s.underLoad("the upgrade", everyone, func() {
		for _, h := range s.hosts() {
			const listProcessesAndSettings = "pidof quorumshim etcd; grep ^QUORUMSHIM " + gatewaySettings
			before := h.run(listProcessesAndSettings)
			h.installDeb(currentDeb)
			h.expect(listProcessesAndSettings, before)
		}
		for _, m := range s.members {
			m.restartAfterUpgrade()
		}
	}).expectNoLoss(t)
	s.app.restartAfterUpgrade() // This ends all streams, so it is not done under load.
	for _, h := range s.hosts() {
		h.expect(s.listClientURLs(s.gateway), "http://a:2379 http://b:2379 http://c:2379")
		h.expect("curl -s 127.0.0.1:23791/health || echo closed", "closed")
	}
	s.checkReboots()
	s.checkPartition()
}

// installPreviousRelease starts a gateway on every host. Only the host app has edited settings. The members' hosts
// use a drop-in instead, whose order would make a cycle if the gateway came before network.target.
func (s *site) installPreviousRelease() {
	const endpoints = "QUORUMSHIM_ENDPOINTS=a:2379,b:2379,c:2379"
	// One shim runs below a shell, as with a start script. If the shell exited first, systemd could end the drain with a second SIGTERM.
	s.members[0].appendTo("/etc/systemd/system/quorumshim.service.d/local.conf",
		"[Service]", "ExecStart=", "ExecStart=/bin/sh -c 'trap : TERM; quorumshim serve --listen :2378; true'")
	for _, m := range s.members {
		m.appendTo("/etc/systemd/system/quorumshim-gateway.service.d/local.conf", "[Unit]", "After=etcd.service", "[Service]", "Environment="+endpoints)
		m.installDeb(previousDeb)
		m.run("systemctl enable --now quorumshim quorumshim-gateway")
	}
	s.app.installDeb(previousDeb)
	s.app.appendTo(gatewaySettings, endpoints)
	s.app.run("systemctl enable --now quorumshim-gateway")
	s.settle()
}

func (h *host) restartAfterUpgrade() {
	h.follow("sudo systemctl daemon-reload")
	// The linger unit runs quorumshim for a moment after the gateway's start, so a listed process can be gone.
	h.expect(`for pid in $(pidof quorumshim); do readlink /proc/$pid/exe || true; done | sort -u`, "/usr/bin/quorumshim")
}

// checkReboots reboots each member while it leads, and then the host of the applications.
func (s *site) checkReboots() {
	for _, h := range s.hosts() {
		h.appendTo("/etc/systemd/system/application.service", applicationUnit)
		h.run("systemctl enable --now application")
	}
	for _, m := range s.members {
		s.makeLeader(m)
		s.underLoad("a reboot of the leader "+m.name, everyone, func() {
			m.expectHandover(m.reboot)
			s.settle()
		}).expectNoLoss(s.t)
	}
	s.app.reboot()

	// A unit that stops its gateway itself must not wait for a gateway that waits for it. shutDown would time out.
	s.app.appendTo("/etc/systemd/system/application.service", "[Service]", "ExecStop=/bin/systemctl stop quorumshim-gateway")
	s.app.run("systemctl daemon-reload")
	s.app.shutDown()
	s.app.boot()
}

func (h *host) reboot() {
	h.shutDown()
	h.boot()
	h.expect("xargs </var/log/application", "OK OK OK")
	h.expect("journalctl | grep -E 'ordering cycle|quorumshim.*Failed with result'", "")
}

func (s *site) checkPartition() {
	for _, m := range s.members {
		m.expect("systemctl is-active quorumshim", "active")
	}
	follower := s.follower()
	all := s.underLoad("a partition of a follower", everyone, func() {
		s.setPeerFault(follower, cluster.Fault{Drop: true})
		time.Sleep(8 * time.Second)
	})
	all.expectNoLoss(s.t)
	if len(all[directWriter].losses) == 0 {
		s.t.Error("the direct client has lost nothing, so the partition had no effect")
	}
}
