//go:build acceptance && linux

package programs

import (
	"os"
	"path/filepath"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// staticPod has those fields of a manifest that the tests read.
type staticPod struct {
	Spec struct {
		Containers []struct{ Command []string }
	}
}

// startStaticPods starts both gateways as on the control-plane host of a member, with the commands of the shipped manifests.
func (s *stage) startStaticPods(local *cluster.Member) {
	s.gateway.useStaticPod("etcd-gateway.yaml", local, pageGateway, pageMetrics)
	s.secondGateway.useStaticPod("etcd-gateway-2.yaml", local, pageSecondGateway, pageSecondMetrics)
	s.gateway.start()
	s.secondGateway.start()
}

// useStaticPod changes only the addresses and files in a manifest's command. It lists the members as docs/kubernetes.md
// does: the local one first, at an address that it does not advertise, and then the advertised URLs of the others.
func (g *gateway) useStaticPod(manifest string, local *cluster.Member, shippedAddress, shippedMetrics string) {
	s := g.stage
	text, err := os.ReadFile(filepath.Join("../../servershim/deploy", manifest))
	must(s, err)
	var pod staticPod
	must(s, yaml.Unmarshal(text, &pod))

	loopback, err := s.cluster.Network().Dial(gatewayHost, local.Name, cluster.ClientPort)
	must(s, err)
	endpoints := s.cluster.URL(loopback)
	for _, m := range s.others(local) {
		endpoints += "," + m.Endpoint()
	}
	lent, err := s.cluster.IssueCert("kube-etcd-healthcheck-client")
	must(s, err)

	const pki = "/etc/kubernetes/pki/etcd/"
	arguments := strings.Join(pod.Spec.Containers[0].Command[1:], "\n")
	g.shipped = strings.Split(replace(s, arguments,
		"https://127.0.0.1:2379", endpoints, shippedAddress, g.address, shippedMetrics, g.metrics,
		pki+"ca.crt", lent.CA, pki+"healthcheck-client.crt", lent.Cert, pki+"healthcheck-client.key", lent.Key,
		pki+"server.crt", local.Certs().Cert, pki+"server.key", local.Certs().Key), "\n")
}
