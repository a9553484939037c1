package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

const (
	ours, foreign = 0xc1, 0xc2 // cluster IDs
	service       = "etcd:2379"
	password      = "secret-password"
	token         = "secret-token"
)

// network is a set of fake members, addresses and DNS names in memory. It starts with members 1 to 3
// at m1:2379 to m3:2379, of which the first leads, and a random load balancer at the service address.
type network struct {
	logger *slog.Logger

	mu               sync.Mutex // guards the fields below and those of the nodes
	nodes            []*node
	backends         map[string][]*node // an address with an empty list drops packets
	records          map[string][]string
	detour           *node      // gets the next connection to the service
	balanced         []net.Conn // the connections to the service
	leastConnections bool       // the service chooses by node.open instead of at random
	auth             bool
	random           *rand.Rand
	counts           map[string]int // of "dial", "dial ADDRESS", "METHOD", "METHOD ID" and "token ID"
	log              strings.Builder
}

type node struct {
	cluster, id uint64
	urls        []string
	open        int // connections through a least-connections service
	unlisted    bool
	learner     bool
	cutOff      bool    // answers nothing that needs a quorum
	frozen      bool    // accepts new connections, but never reads from them
	proxyFor    []*node // answers each call as one of these
	listener    *fakemember.Listener
	server      *grpc.Server
}

// inNetwork runs a test in a bubble, which also fails if a goroutine is left.
func inNetwork(t *testing.T, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{backends: map[string][]*node{}, records: map[string][]string{}, counts: map[string]int{}, random: rand.New(rand.NewPCG(1, 2))}
		n.logger = slog.New(slog.NewTextHandler(n, nil))
		n.backends[service] = []*node{n.add(ours), n.add(ours), n.add(ours)}
		t.Cleanup(func() {
			time.Sleep(time.Second) // A closed client releases its connections within a second.
			for _, m := range n.nodes {
				m.server.Stop()
			}
			if n.logged("secret") > 0 {
				t.Error("a password or token was logged")
			}
			if t.Failed() {
				t.Log(n.log.String())
			}
		})
		test(t, n)
	})
}

func (n *network) add(cluster uint64) *node {
	m := &node{cluster: cluster, id: uint64(len(n.nodes) + 1), listener: fakemember.Listen()}
	address := fmt.Sprintf("m%d:2379", m.id)
	m.urls = []string{"http://" + address}
	m.server = grpc.NewServer(
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}), // etcd's default
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error { return n.serve(m, stream) }))
	go m.server.Serve(m.listener)
	n.nodes, n.backends[address] = append(n.nodes, m), []*node{m}
	return m
}

// advertise sets every member's client URLs, in which # stands for its ID.
func (n *network) advertise(urls string) {
	for _, m := range n.nodes {
		m.urls = strings.Fields(strings.ReplaceAll(urls, "#", fmt.Sprint(m.id)))
	}
}

// headless gives the service name one record per member. Dialing the name reaches the first.
func (n *network) headless(members ...*node) {
	n.records["etcd"], n.backends[service] = nil, members[:1]
	for _, m := range members {
		ip := fmt.Sprintf("192.0.2.%d", m.id)
		n.records["etcd"], n.backends[ip+":2379"] = append(n.records["etcd"], ip), []*node{m}
	}
}

func (n *network) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

func (n *network) count(what string) (count int) {
	n.set(func() { count = n.counts[what] })
	return count
}

func (n *network) Write(line []byte) (int, error) {
	n.set(func() { n.log.Write(line) })
	return len(line), nil
}

func (n *network) logged(text string) (count int) {
	n.set(func() { count = strings.Count(n.log.String(), text) })
	return count
}

func (n *network) lookup(_ context.Context, host string) (addresses []string, _ error) {
	n.set(func() { addresses = slices.Clone(n.records[host]) })
	return addresses, nil
}

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	var target node
	var known bool
	var counted *node
	n.set(func() {
		n.counts["dial"]++
		n.counts["dial "+address]++
		var backends []*node
		if backends, known = n.backends[address]; len(backends) > 0 {
			target = *backends[n.random.IntN(len(backends))]
		}
		if address == service && n.leastConnections {
			counted = slices.MinFunc(backends, func(a, b *node) int { return a.open - b.open })
			counted.open++
			target = *counted
		}
		if address == service && n.detour != nil {
			target, n.detour = *n.detour, nil
		}
	})
	switch {
	case !known:
		return nil, errors.New("connection refused")
	case target.listener == nil:
		<-ctx.Done()
		return nil, ctx.Err()
	case target.frozen:
		conn, _ := net.Pipe()
		return conn, nil
	}
	conn, err := target.listener.DialContext(ctx)
	if err == nil && address == service {
		n.set(func() { n.balanced = append(n.balanced, conn) })
	}
	if err == nil && counted != nil {
		conn = countedConn{conn, sync.OnceFunc(func() { n.set(func() { counted.open-- }) })}
	}
	return conn, err
}

type countedConn struct {
	net.Conn
	release func()
}

func (c countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (n *network) serve(m *node, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	if !strings.HasPrefix(method, "/etcdserverpb.") {
		return status.Error(codes.Unimplemented, method)
	}
	method = path.Base(method)
	var read pb.RangeRequest
	var request any = &emptypb.Empty{}
	if method == "Range" {
		request = &read
	}
	if err := stream.RecvMsg(request); err != nil {
		return err
	}
	hasToken := slices.Contains(metadata.ValueFromIncomingContext(stream.Context(), rpctypes.TokenFieldNameGRPC), token)
	needsQuorum := method == "Put" || method == "Authenticate" || (method == "Range" && !read.Serializable)
	response, err := n.respond(m, method, hasToken, needsQuorum)
	if response != nil {
		err = stream.SendMsg(response)
	}
	if err == nil && (response == nil || method == "Watch") {
		<-stream.Context().Done()
		return stream.Context().Err()
	}
	return err
}

// respond returns neither a response nor an error for a call that hangs.
func (n *network) respond(m *node, method string, hasToken, needsQuorum bool) (any, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if m.proxyFor != nil {
		m = m.proxyFor[n.random.IntN(len(m.proxyFor))]
	}
	n.counts[method]++
	n.counts[fmt.Sprint(method, " ", m.id)]++
	if hasToken {
		n.counts[fmt.Sprint("token ", m.id)]++
	}
	header := &pb.ResponseHeader{ClusterId: m.cluster, MemberId: m.id, RaftTerm: 2}
	switch {
	case needsQuorum && m.cutOff:
		return nil, nil
	case method == "Authenticate" && !n.auth:
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	case method == "Authenticate":
		return &pb.AuthenticateResponse{Header: header, Token: token}, nil
	case method == "Watch":
		return &pb.WatchResponse{Header: header, Created: true}, nil
	case n.auth && !hasToken:
		return nil, rpctypes.ErrGRPCUserEmpty
	case method == "Range":
		return &pb.RangeResponse{Header: header}, nil
	case method == "Put":
		return &pb.PutResponse{Header: header}, nil
	case method == "Status":
		return &pb.StatusResponse{Header: header, Leader: 1, RaftTerm: 2}, nil
	case method == "MemberList":
		list := &pb.MemberListResponse{Header: header}
		for _, other := range n.nodes {
			if other.cluster == m.cluster && !other.unlisted {
				list.Members = append(list.Members, &pb.Member{ID: other.id, Name: "started", ClientURLs: other.urls, IsLearner: other.learner})
			}
		}
		return list, nil
	}
	return nil, status.Error(codes.Unimplemented, method)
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
