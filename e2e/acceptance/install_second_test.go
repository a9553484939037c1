//go:build acceptance && linux

package acceptance

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These are the units of the section "A second gateway" in docs/install.md.
const (
	secondGatewayService = "quorumshim-gateway@23792.service"
	secondGatewaySocket  = "quorumshim-gateway@23792.socket"
)

// addSecondGateway runs the manual's commands in the installation. They enable the units, and start nothing.
func (i *installation) addSecondGateway(metrics string) {
	commands := codeBlock(i.t, "install.md", "sudo tee /etc/quorumshim-gateway@23792.env <<EOF")
	i.run("sh", "-e", "-c", strings.NewReplacer(
		"sudo tee /etc/", "tee etc/", "sudo systemctl enable --now", `systemctl --root "$PWD" enable`, "127.0.0.1:23793", metrics,
	).Replace(commands))
}

func TestInstalledSecondGatewayFailsOverBesideTheFirst(t *testing.T) {
	for name, install := range map[string]func(*installation){"deb": (*installation).installDeb, "archive": (*installation).installArchive} {
		t.Run(name, func(t *testing.T) {
			i := newInstallation(t)
			install(i)
			c := start(t, cluster.Config{})
			firstMetrics, err := c.Network().Listen(cluster.ClientHost, 23791)
			must(t, err)
			secondMetrics, err := c.Network().Listen(cluster.ClientHost, 23793)
			must(t, err)
			i.addSetting("QUORUMSHIM_ENDPOINTS=" + strings.Join(c.Endpoints(), ","))
			i.addSetting("QUORUMSHIM_ADVERTISE_CLIENT_URL=auto\nQUORUMSHIM_METRICS_LISTEN=" + firstMetrics)
			i.addSecondGateway(secondMetrics)

			i.startGateway(c)
			cfg := c.ClientConfig()
			cfg.Endpoints = []string{i.startUnit(c, secondGatewayService)}
			if !partitionAFollower(t, c, cfg.Endpoints[0], 0) {
				t.Error("the client had to reconnect, so the second gateway lacks the mode of the first")
			}
			list, err := newOfficialClient(t, cfg).MemberList(harnessContext(t, setupTimeout))
			must(t, err)
			if got, want := list.Members[0].ClientURLs, "http://"+cfg.Endpoints[0]; !slices.Equal(got, []string{want}) {
				t.Errorf("the second gateway advertises %q, but its socket is %s", got, want)
			}
			for address, wantsCall := range map[string]bool{firstMetrics: false, secondMetrics: true} {
				if got := hasServedAMemberList(t, address); got != wantsCall {
					t.Errorf("the metrics at %s count the call: %t, want %t", address, got, wantsCall)
				}
			}
		})
	}
}

func hasServedAMemberList(t *testing.T, metrics string) bool {
	resp, err := http.Get("http://" + metrics + "/metrics")
	must(t, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	must(t, err)
	return regexp.MustCompile(`(?m)^grpc_server_started_total\{grpc_method="MemberList".*\} [1-9]`).Match(page)
}

// If a unit of one gateway named a unit of the other, systemd could stop or restart both together.
func TestInstalledGatewaysAreIndependent(t *testing.T) {
	i := newInstallation(t)
	i.installDeb()
	i.addSecondGateway("127.0.0.1:23793")
	links := strings.Fields(i.run("find", "etc/systemd/system", "-type", "l", "-printf", "%P\n"))
	slices.Sort(links)
	if want := []string{"multi-user.target.wants/" + secondGatewayService, "sockets.target.wants/" + secondGatewaySocket}; !slices.Equal(links, want) {
		t.Errorf("enabling the second gateway has made the links %q, want %q", links, want)
	}
	if got := i.unitSetting(secondGatewayService, "Requires"); got != secondGatewaySocket {
		t.Errorf("the second gateway requires %s, want its own socket", got)
	}
	for other, units := range map[string][]string{
		`quorumshim-gateway@`:                  {"quorumshim-gateway.service", "quorumshim-gateway.socket"},
		`quorumshim-gateway\.(service|socket)`: {secondGatewayService, secondGatewaySocket},
	} {
		for _, unit := range units {
			if line := regexp.MustCompile(`(?m)^\w+=.*` + other + `.*`).FindString(i.unitText(unit)); line != "" {
				t.Errorf("%s depends on the other gateway: %s", unit, line)
			}
		}
	}
}
