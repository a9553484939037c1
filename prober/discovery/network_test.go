package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

const (
	ours, foreign = 0xc1, 0xc2 // cluster IDs
	service       = "etcd:2379"
	password      = "secret-password"
	token         = "secret-token"
)

// network starts with members 1 to 3 at m1:2379 to m3:2379, and a random load balancer at the service address.
// The lock of Set also guards its own fields.
type network struct {
	*fakemember.Cluster
	logger  *slog.Logger
	log     strings.Builder
	records map[string][]string
}

// inNetwork runs a test in a bubble, which also fails if a goroutine is left.
func inNetwork(t *testing.T, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{Cluster: fakemember.New("m1:2379"), records: map[string][]string{}}
		n.logger = slog.New(slog.NewTextHandler(n, nil))
		n.Members[0].ClusterID, n.Routes = ours, map[string][]*fakemember.Member{"m1:2379": n.Members}
		n.Routes[service] = []*fakemember.Member{n.Members[0], n.add(ours), n.add(ours)}
		t.Cleanup(func() {
			time.Sleep(time.Second) // A closed client releases its connections within a second.
			if n.Close(); n.logged("secret") > 0 {
				t.Error("a password or token was logged")
			}
			if t.Failed() && testing.Verbose() {
				t.Log(n.log.String())
			}
		})
		test(t, n)
	})
}

func (n *network) add(cluster uint64) *fakemember.Member {
	m := n.Add(fmt.Sprintf("m%d:2379", len(n.Members)+1))
	m.ClusterID = cluster
	return m
}

func (n *network) logins() (sum int) {
	for _, m := range n.Members {
		sum += m.Requests("Authenticate")
	}
	return sum
}

// advertise sets every member's client URLs, in which # stands for its ID.
func (n *network) advertise(urls string) {
	for _, m := range n.Members {
		m.URLs = strings.Fields(strings.ReplaceAll(urls, "#", fmt.Sprint(m.ID)))
	}
}

func (n *network) Write(line []byte) (int, error) {
	n.Set(func() { n.log.Write(line) })
	return len(line), nil
}

func (n *network) logged(text string) (count int) {
	n.Set(func() { count = strings.Count(n.log.String(), text) })
	return count
}

// headless gives the service name one record per member. Dialing the name reaches the first.
func (n *network) headless(members ...*fakemember.Member) {
	n.records["etcd"], n.Routes[service] = nil, members[:1]
	for _, m := range members {
		ip := fmt.Sprintf("192.0.2.%d", m.ID)
		n.records["etcd"], n.Routes[ip+":2379"] = append(n.records["etcd"], ip), []*fakemember.Member{m}
	}
}

func (n *network) lookup(_ context.Context, host string) (addresses []string, _ error) {
	n.Set(func() { addresses = slices.Clone(n.records[host]) })
	return addresses, nil
}

// fakeTLS stands for certificates that are valid for the names with one of the prefixes.
type fakeTLS struct {
	credentials.TransportCredentials
	prefixes []string
}

func tlsFor(prefixes ...string) fakeTLS { return fakeTLS{insecure.NewCredentials(), prefixes} }

func (fakeTLS) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

func (f fakeTLS) ClientHandshake(ctx context.Context, name string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if !slices.ContainsFunc(f.prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
		return nil, nil, errors.New("x509: certificate is valid for other names")
	}
	return f.TransportCredentials.ClientHandshake(ctx, name, conn)
}
