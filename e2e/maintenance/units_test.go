//go:build acceptance && linux

package maintenance

import "testing"

// The units and the program can be of different releases: an archive's are copied one by one, and after a package's
// upgrade or downgrade systemd keeps the earlier units until it is reloaded.
func TestUnitsAndProgramsOfDifferentReleases(t *testing.T) {
	s := newSite(t, plain)
	for _, h := range s.hosts() {
		h.installDeb(handoverDeb)
	}
	for _, m := range s.members {
		m.appendTo("/etc/quorumshim.env", "QUORUMSHIM_DRAIN_TIME=2s", "QUORUMSHIM_LISTEN=", "QUORUMSHIM_METRICS_LISTEN=127.0.0.1:9000")
		m.run("systemctl enable --now quorumshim")
	}
	m := s.members[0]
	check := func(what string) {
		t.Log(what)
		s.settle()
		s.makeLeader(m)
		s.settle()
		m.expectHandover(func() { m.run("systemctl restart etcd") })
		m.await("curl -fs 127.0.0.1:9000/metrics")
	}
	const reload, restart = "systemctl daemon-reload", "systemctl daemon-reload; systemctl restart quorumshim"

	m.run("cp /usr/lib/systemd/system/quorumshim.service /root")
	m.installDeb(currentDeb)
	m.run(reload)
	check("the new unit stops the old process")

	m.run("cp /root/quorumshim.service /etc/systemd/system; " + restart)
	check("the old unit runs the new program")

	const dropIn = "/etc/systemd/system/quorumshim.service.d/local.conf"
	m.appendTo(dropIn, "[Service]", "ExecStart=", "ExecStart=/opt/quorumshim serve --listen :2378")
	m.run("cp /usr/bin/quorumshim /opt; sed s,/usr/local/bin,/usr/bin, /usr/share/doc/quorumshim/servershim/deploy/quorumshim.service >/etc/systemd/system/quorumshim.service; " + restart)
	check("the archive's unit runs the program from another path")

	t.Log("the new unit runs the old program, and logs that its stop command fails")
	m.installDeb(handoverDeb)
	m.run("rm " + dropIn + "; " + restart)
	m.await("curl -fs 127.0.0.1:9000/metrics")
	m.await("journalctl --identifier quorumshim | grep 'unknown command'")
	m.expect("journalctl --unit quorumshim | grep -E 'is ignored|Failed with result'", "")
}
