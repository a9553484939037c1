package forward

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

const wrongPassword = "wrong"

// loginChannel answers a login with the token "user/password". It opens no stream, but passes on its caller.
type loginChannel struct{ callers chan caller }

func (loginChannel) Invoke(_ context.Context, _ string, request, response message, _ ...grpc.CallOption) error {
	r := request.(*pb.AuthenticateRequest)
	if r.GetPassword() == wrongPassword {
		return rpctypes.ErrGRPCAuthFailed
	}
	response.(*pb.AuthenticateResponse).Token = r.GetName() + "/" + r.GetPassword()
	return nil
}

func (c loginChannel) NewStream(_ context.Context, _ *grpc.StreamDesc, _ string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	for _, o := range opts {
		if who, ok := o.(caller); ok {
			c.callers <- who
		}
	}
	return nil, io.ErrClosedPipe
}

// countingListener gives all connections the same remote address, as a Unix socket does.
type countingListener struct {
	net.Listener
	server *Server
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.server.Count(conn), nil
}

// testClient is one connection to the server.
type testClient struct {
	t       *testing.T
	conn    *grpc.ClientConn
	callers <-chan caller
}

// serving runs a test in a bubble, and gives it a function that opens a connection.
func serving(t *testing.T, test func(t *testing.T, connect func() testClient)) {
	synctest.Test(t, func(t *testing.T) {
		channel, listener := loginChannel{make(chan caller, 1)}, fakemember.Listen()
		server := NewServer(Config{Channel: channel, MaxRequestBytes: 1 << 10})
		go server.Serve(countingListener{listener, server})
		t.Cleanup(server.Stop)
		dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		test(t, func() testClient {
			conn, err := grpc.NewClient("passthrough:///gateway", grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			return testClient{t, conn, channel.callers}
		})
	})
}

func (c testClient) logIn(user, password string) {
	c.t.Helper()
	_, err := pb.NewAuthClient(c.conn).Authenticate(c.t.Context(), &pb.AuthenticateRequest{Name: user, Password: password})
	if (err != nil) != (password == wrongPassword) {
		c.t.Fatalf("the login of %s with the password %q got %v", user, password, err)
	}
}

// watch returns what the picker is told about the client of a new stream.
func (c testClient) watch() caller {
	c.t.Helper()
	if _, err := pb.NewWatchClient(c.conn).Watch(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	return <-c.callers
}

func TestStreamKnowsOnlyTheLoginsOfItsOwnConnection(t *testing.T) {
	serving(t, func(t *testing.T, connect func() testClient) {
		first, second := connect(), connect()
		first.logIn("ann", "1")
		ofFirst := first.watch()
		first.logIn("ann", "2")
		first.logIn("bob", "3")
		second.logIn("ann", "4")
		for _, tt := range []struct {
			name                      string
			caller                    caller
			ofAnn, ofBob, userOfFirst string
		}{
			{"the first connection", ofFirst, "ann/2", "bob/3", "ann"},
			{"the second connection", second.watch(), "ann/4", "", ""},
			{"a connection without a login", connect().watch(), "", "", ""},
		} {
			if ann, bob := tt.caller.NewestToken("ann"), tt.caller.NewestToken("bob"); ann != tt.ofAnn || bob != tt.ofBob {
				t.Errorf("%s has the tokens %q and %q, want %q and %q", tt.name, ann, bob, tt.ofAnn, tt.ofBob)
			}
			if user := tt.caller.UserOf("ann/1"); user != tt.userOfFirst {
				t.Errorf("%s takes the first token for that of %q, want %q", tt.name, user, tt.userOfFirst)
			}
		}
	})
}

func TestWrongPasswordGainsNoTokenAndAffectsOnlyItsConnection(t *testing.T) {
	serving(t, func(t *testing.T, connect func() testClient) {
		refused, other := connect(), connect()
		other.logIn("bob", "1")
		refused.logIn("ann", "2")
		refused.logIn("bob", wrongPassword)
		who := refused.watch()
		if token, user := who.NewestToken("bob"), who.UserOf(""); token != "" || user != "" {
			t.Errorf("it has the token %q, and takes a stream without one for that of %q, want neither", token, user)
		}
		if own, others := who.CanLogIn(), other.watch().CanLogIn(); own || !others {
			t.Errorf("CanLogIn is %t there and %t on another connection, want false and true", own, others)
		}
	})
}
