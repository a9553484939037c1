//go:build acceptance && linux

package maintenance

import (
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

const prometheusSettings = `global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [alerts.yaml]
scrape_configs:
- {job_name: quorumshim-gateway, static_configs: [targets: ["127.0.0.1:23791"]]}
- {job_name: application, static_configs: [targets: ["%s"]]}`

// checkAlert loads the installed alerts into Debian's Prometheus, and partitions a member. Only the time for which a
// condition has to last is shortened.
func (s *site) checkAlert() {
	s.app.run(`cd /etc/prometheus; rm prometheus.yml; sed 's/for: 10m/for: 5s/' /usr/share/doc/quorumshim/servershim/deploy/alerts.yaml >alerts.yaml`)
	s.app.appendTo("/etc/prometheus/prometheus.yml", fmt.Sprintf(prometheusSettings, s.startScrapedLibrary()))
	s.app.run("systemctl start prometheus")
	query := func(expression string) string {
		return "promtool query instant http://127.0.0.1:9090 '" + expression + "'"
	}
	s.app.await(query("sum(up) == 2") + " | grep .")
	firing := query(`ALERTS{alertname="EtcdMemberUnhealthy", alertstate="firing"}`)
	s.app.expect(firing, "")

	follower := s.follower()
	s.setPeerFault(follower, cluster.Fault{Drop: true})
	// The gateway knows the member by its name and the library by its IP address, so each raises an alert of its own.
	for _, host := range []string{follower.name, follower.ip} {
		s.app.await(firing + ` | grep -F '"` + host + `:2379"'`)
	}
	s.setPeerFault(follower, cluster.Fault{})
}

// startScrapedLibrary starts an idle client in this process, and returns the address of its metrics.
func (s *site) startScrapedLibrary() string {
	cli, err := client.New(s.clientConfig(s.members...))
	must(s.t, err)
	s.t.Cleanup(func() { cli.Close() })
	registry := prometheus.NewRegistry()
	registry.MustRegister(client.Metrics()...)
	// A network of hosts gives this machine the last address of its subnet.
	listener, err := net.Listen("tcp", s.app.ip[:strings.LastIndex(s.app.ip, ".")]+".254:0")
	must(s.t, err)
	server := &http.Server{Handler: promhttp.HandlerFor(registry, promhttp.HandlerOpts{})}
	go server.Serve(listener)
	s.t.Cleanup(func() { server.Close() })
	return listener.Addr().String()
}
