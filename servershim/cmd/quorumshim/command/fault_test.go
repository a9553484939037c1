package command

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/e2e/testcert"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// ca writes certificates into a directory.
type ca struct {
	t   *testing.T
	dir string
	*testcert.Pair
}

func newCA(t *testing.T, dir, name string) *ca {
	c := &ca{t: t, dir: dir}
	c.Pair = c.issue(name, "", time.Hour)
	return c
}

// issue writes NAME.pem and NAME.key, for that address.
func (c *ca) issue(name, address string, lasts time.Duration) *testcert.Pair {
	pair, err := testcert.Issue(testcert.Request{Issuer: c.Pair, CommonName: name, Hosts: strings.Fields(address), Lifetime: lasts})
	if err == nil {
		err = pair.Write(filepath.Join(c.dir, name+".pem"), filepath.Join(c.dir, name+".key"))
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return pair
}

// fakeEtcd passes every quorum check. It tells its status to users only, who all have a wrong password.
type fakeEtcd struct {
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedAuthServer
}

func (fakeEtcd) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: &pb.ResponseHeader{ClusterId: 1, MemberId: 2, RaftTerm: 3}}, nil
}

func (fakeEtcd) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	return nil, rpctypes.ErrGRPCUserEmpty
}

func (fakeEtcd) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	return nil, rpctypes.ErrGRPCAuthFailed
}

// listen serves the fake with DIR/NAME.pem; without a name in plain text.
func listen(t *testing.T, dir, name string, clients *x509.Certificate) string {
	creds := insecure.NewCredentials()
	if name != "" {
		cert, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		cfg := &tls.Config{Certificates: []tls.Certificate{cert}}
		if clients != nil {
			cfg.ClientCAs, cfg.ClientAuth = x509.NewCertPool(), tls.RequireAndVerifyClientCert
			cfg.ClientCAs.AddCert(clients)
		}
		creds = lingeringCredentials{credentials.NewTLS(cfg)}
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := grpc.NewServer(grpc.Creds(creds))
	pb.RegisterKVServer(srv, fakeEtcd{})
	pb.RegisterMaintenanceServer(srv, fakeEtcd{})
	pb.RegisterAuthServer(srv, fakeEtcd{})
	go srv.Serve(lis)
	t.Cleanup(srv.Stop)
	return lis.Addr().String()
}

// output may be written while it is read.
type output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

// start runs the command until the test ends, or stop is called.
func start(t *testing.T, args ...string) (log *output, stop func()) {
	log = new(output)
	cmd := newCommandWithLongTimeouts(t)
	cmd.SetArgs(args)
	cmd.SetErr(log)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := cmd.ExecuteContext(ctx); err != nil {
			t.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return log, stop
}

func TestRenewedCertificatesAreUsed(t *testing.T) {
	dir := t.TempDir()
	ours := newCA(t, dir, "ca")
	ours.issue("client", "127.0.0.1", time.Hour)
	ours.issue("server", "127.0.0.1", -time.Hour)
	newCA(t, dir, "roots")
	address, port := listen(t, dir, "client", ours.Cert), testport.Free(t)
	file := func(name string) string { return filepath.Join(dir, name) }
	start(t, "serve", "--etcd-endpoint", "https://"+address, "--cacert", file("roots.pem"), "--cert", file("server.pem"), "--key", file("server.key"),
		"--listen", "127.0.0.1:"+port, "--cert-file", file("server.pem"), "--key-file", file("server.key"), "--drain-time", "0")
	status := []string{"--endpoints", "https://" + address, "--shim-port", port, "--cacert", file("ca.pem"), "--cert", file("client.pem"), "--key", file("client.key")}
	await(t, "no: the server's certificate has expired", status...)
	ours.issue("server", "127.0.0.1", time.Hour)
	if err := os.Rename(file("ca.pem"), file("roots.pem")); err != nil {
		t.Fatal(err)
	}
	status[5] = file("roots.pem")
	await(t, " healthy .* yes ", status...)
}
