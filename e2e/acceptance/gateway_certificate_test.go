//go:build acceptance

package acceptance

import (
	"crypto/tls"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// certificateDefect is what is wrong with a member's certificate, in the words of the warning.
type certificateDefect string

const (
	noDefect   certificateDefect = ""
	hasExpired certificateDefect = "expired"
	lacksName  certificateDefect = "lacks the name"
)

// reissuing has clients trust a further CA, and returns a function that gives the member a certificate from it.
// etcd reads its certificate again for each handshake.
func reissuing(t *testing.T, m *cluster.Member) func(certificateDefect) {
	files := m.Certs()
	ca, err := testcert.Issue(testcert.Request{CommonName: "second test CA"})
	must(t, err)
	trusted, err := os.ReadFile(files.CA)
	must(t, err)
	must(t, os.WriteFile(files.CA, append(trusted, ca.CertPEM...), 0o600))
	original, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	must(t, err)
	hosts := original.Leaf.DNSNames
	for _, ip := range original.Leaf.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	own, err := url.Parse(m.Endpoint())
	must(t, err)
	return func(defect certificateDefect) {
		request := testcert.Request{Issuer: ca, Hosts: hosts}
		switch defect {
		case hasExpired:
			request.Lifetime = -time.Minute
		case lacksName:
			request.Hosts = []string{own.Hostname()}
		}
		pair, err := testcert.Issue(request)
		must(t, err)
		must(t, pair.Write(files.Cert, files.Key))
	}
}

// reachedByNewClient returns the ID of the member that answers an official client.
func (g *gatewayRun) reachedByNewClient() uint64 {
	g.t.Helper()
	config, err := g.cluster.Certs().Config()
	must(g.t, err)
	cfg := g.plainConfig()
	cfg.TLS, cfg.DialTimeout = config, 0
	resp, err := newOfficialClient(g.t, cfg).Get(harnessContext(g.t, 10*time.Second), "key")
	must(g.t, err)
	return resp.Header.MemberId
}

func TestGatewayAvoidsAMemberWithABadCertificate(t *testing.T) {
	t.Parallel()
	for _, defect := range []certificateDefect{hasExpired, lacksName} {
		t.Run(string(defect), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{TLS: true})
				leader := leaderOf(t, c)
				reissue := reissuing(t, leader)
				endpoints := strings.Fields(strings.ReplaceAll(leader.Endpoint()+" "+strings.Join(c.Endpoints(), " "), "https://", ""))
				for _, flags := range []string{"--prefer=any", "--prefer=first", "--prefer=leader", "--cacert= --cert= --key="} {
					t.Log(flags)
					g := gatewayStart(t, c, endpoints, strings.Fields(flags)...)
					g.reachedByNewClient()
					time.Sleep(time.Second)
					reissue(defect)
					for range 6 {
						g.reachedByNewClient()
					}
					g.awaitWarning("member_certificate")
					g.await("/health", "the member at "+endpoints[0]+" "+string(defect), 1)

					reissue(noDefect)
					g.await("/health", "member_certificate", 0)
					if got := g.reachedByNewClient(); got != leader.ID() {
						t.Errorf("with the new certificate, a client reaches %x instead of %x", got, leader.ID())
					}
					g.Kill()
				}
			})
		})
	}
}

func TestRelayLogsEachBadCertificateAndTheirEnd(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{TLS: true})
		reissue := []func(certificateDefect){reissuing(t, leaderOf(t, c)), reissuing(t, followersOf(t, c)[0])}
		g := gatewayStart(t, c, c.Endpoints(), "--prefer=leader")
		changeCertificate := func(member int, defect certificateDefect, wantRaised, wantResolved int) {
			t.Helper()
			reissue[member](defect)
			g.reachedByNewClient()
			time.Sleep(20 * time.Second)
			log := g.Output()
			raised, resolved := strings.Count(log, "cause=member_certificate remedy="), strings.Count(log, `"warning resolved" cause=member_certificate`)
			if raised != wantRaised || resolved != wantResolved {
				t.Errorf("the warning is raised %d times and resolved %d times, want %d and %d:\n%s", raised, resolved, wantRaised, wantResolved, log)
			}
		}
		changeCertificate(0, hasExpired, 1, 0)
		changeCertificate(1, hasExpired, 2, 0)
		changeCertificate(0, noDefect, 3, 0)
		changeCertificate(1, noDefect, 3, 1)
	})
}

func TestRelayStillAvoidsABadCertificateWhileAnotherMemberIsDown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{TLS: true})
		leader, followers := leaderOf(t, c), followersOf(t, c)
		reissue := reissuing(t, leader)
		g := gatewayStart(t, c, c.Endpoints(), "--prefer=leader")
		reissue(lacksName)
		g.reachedByNewClient()
		g.awaitWarning("member_certificate")
		followers[0].Etcd().Kill()
		time.Sleep(20 * time.Second)
		config, err := c.Certs().Config()
		must(t, err)
		for i := range 10 {
			kv := pb.NewKVClient(rawDial(t, g.address, config))
			if _, err := kv.Range(harnessContext(t, 2*time.Second), &pb.RangeRequest{Key: []byte("key")}); err != nil {
				t.Errorf("new client %d: %v", i, err)
			}
		}
		g.awaitWarning("member_certificate")
	})
}

// The clients expect the address of a load balancer in front of the gateway, which TLS does not carry.
func TestGatewayServesClientsWhoseNameItCannotSee(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const balancer = "127.0.0.99"
		issued := 0
		c := start(t, cluster.Config{TLS: true, ServerNames: func(names []string) []string {
			if issued++; issued == 1 {
				return names
			}
			return append(names, balancer)
		}})
		g := gatewayStart(t, c, c.Endpoints())
		config, err := c.Certs().Config()
		must(t, err)
		config.ServerName = balancer
		for range 6 {
			kv := pb.NewKVClient(rawDial(t, g.address, config))
			resp, err := kv.Range(harnessContext(t, 2*time.Second), &pb.RangeRequest{Key: []byte("key")}, grpc.WaitForReady(true))
			must(t, err)
			if resp.Header.MemberId == c.Members()[0].ID() {
				t.Fatal("a client has accepted the certificate without its address")
			}
		}
	})
}

// The gateway is the member's TLS client here.
func TestGRPCGatewayPassesHTTPPastAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{TLS: true})
	reissue := reissuing(t, c.Members()[0])
	g := grpcGatewayStart(t, c, "--lend-certificate", "--prefer=first")
	get := func() error {
		_, err := jsonCall(harnessContext(t, setupTimeout), g.address, nil, "", "/version", "")
		return err
	}
	must(t, get())
	reissue(hasExpired)
	expectJSON(t, g.address, nil, "", "200 OK")
	eventually(t, setupTimeout, "a request succeeds", func() bool { return get() == nil })
	g.awaitWarning("member_certificate")
	for range 6 {
		must(t, get())
	}
}

func TestMisconfiguredClientDoesNotMoveOthersOffTheLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{TLS: true})
		g := gatewayStart(t, c, c.Endpoints(), "--prefer=leader")
		cfg := g.plainConfig()
		cfg.TLS, cfg.DialTimeout = &tls.Config{}, 0
		if _, err := newOfficialClient(t, cfg).Get(harnessContext(t, 10*time.Second), "key"); err == nil {
			t.Fatal("a client without the CA was served")
		}
		if got, want := g.reachedByNewClient(), leaderOf(t, c).ID(); got != want || strings.Contains(g.Output(), "member_certificate") {
			t.Errorf("a client reaches %x, want %x and no warning", got, want)
		}
	})
}
