//go:build acceptance && linux

package programs

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// gatewayHost has network paths of its own, so that steering a direct client does not disturb the gateways.
const gatewayHost = "gateway"

// gateway is one gateway of a stage. It keeps its addresses when it is stopped and started again.
type gateway struct {
	stage            *stage
	address, metrics string // The gateway listens here.
	process          *cluster.Process

	// socket stands for a socket unit of systemd. If it is nil, the gateway listens by itself.
	socket *os.File

	// command is taken from the manual, and has its addresses.
	command string

	// flags override those of the command.
	flags []string

	// shipped are the arguments from a manifest, already adapted to the stage. If they are set, they replace the command.
	shipped []string
}

// newGateway reserves the addresses that stand for a port, and for the next one, which serves the metrics.
func (s *stage) newGateway(port cluster.Port) *gateway {
	return &gateway{stage: s, address: s.listen(gatewayHost, port), metrics: s.listen(gatewayHost, port+1), command: recipe(s, "Programs")}
}

// advertising gives the gateway the page's command for programs that follow the member list, and returns it.
func (g *gateway) advertising() *gateway {
	g.command = recipe(g.stage, "Programs that follow the member list")
	return g
}

// holdSocket listens in the gateway's place, as its socket unit does. While the gateway is down, connections
// are then accepted and get no answer, instead of being refused.
func (g *gateway) holdSocket() {
	s := g.stage
	listener, err := net.Listen("tcp", g.address)
	must(s, err)
	defer listener.Close()
	g.socket, err = listener.(*net.TCPListener).File()
	must(s, err)
	s.Cleanup(func() { g.socket.Close() })
}

// start runs the page's command, and returns when all members are healthy.
func (g *gateway) start() {
	g.launch()
	g.awaitHealthy()
}

// launch is like start, but does not wait for the members.
func (g *gateway) launch() {
	s, args := g.stage, g.arguments()
	cmd, err := cluster.Role(s.cluster.Network(), gatewayHost, "shim", args...)
	must(s, err)
	if other := os.Getenv("QUORUMWISE_QUORUMSHIM"); other != "" {
		cmd = exec.Command(other, args...)
	}
	if g.socket != nil {
		// Only the new process knows its ID, so a shell sets the variables of socket activation.
		cmd.Args = slices.Concat([]string{"sh", "-c", `LISTEN_FDS=1 LISTEN_PID=$$ exec "$0" "$@"`, cmd.Path}, args)
		cmd.Path, cmd.ExtraFiles = "/bin/sh", []*os.File{g.socket}
	}
	g.process = s.spawn("the gateway at "+g.address, cmd)
}

// arguments adapts the page's command to the addresses, certificates and passwords of the cluster.
func (g *gateway) arguments() []string {
	if g.shipped != nil {
		return g.shipped
	}
	s := g.stage
	var members []string
	for _, m := range s.cluster.Members() {
		address, err := s.cluster.Network().Dial(gatewayHost, m.Name, cluster.ClientPort)
		must(s, err)
		members = append(members, address)
	}
	command := replace(s, g.command, pageMembers, strings.Join(members, ","), pageMetrics, g.metrics)
	command = strings.ReplaceAll(command, "\\\n", "")
	command = strings.ReplaceAll(command, "http://"+pageGateway, s.cluster.URL(g.address))
	args := slices.Concat(strings.Fields(command)[1:], s.cluster.ClientFlags())
	if g.socket == nil {
		args = append(args, "--listen-addr", g.address)
	}
	// A member's certificate also names localhost and 127.0.0.1, so the gateway can serve with it.
	if certs := s.cluster.Members()[0].Certs(); certs != (cluster.Certs{}) {
		args = append(args, "--cert-file", certs.Cert, "--key-file", certs.Key, "--grpc", "--lend-certificate")
	}
	return append(args, g.flags...)
}

// page returns /health or /metrics, or nothing while the gateway does not serve it.
func (g *gateway) page(path string) string {
	page, _ := request(g.stage.Context(), http.MethodGet, "http://"+g.metrics+path, "")
	return page
}

func (g *gateway) awaitHealthy() {
	g.stage.await("the gateway finds all members healthy", func() bool { return strings.Count(g.page("/health"), " healthy") == 3 })
}
