package gateway

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/client/gateway/internal/testdns"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

var threeNames = []string{"a.etcd.test:2379", "b.etcd.test:2379", "c.etcd.test:2379"}

// failDNS is for a test in a bubble, at whose end the abandoned lookups get the time to end.
func failDNS(t *testing.T, fault testdns.Fault) {
	testdns.Use(t, func() []string { return []string{"c.etcd.test", "b.etcd.test", "a.etcd.test"} })
	testdns.Fail(t, fault)
	t.Cleanup(func() { time.Sleep(time.Hour) })
}

// playWaiting starts a gateway with --wait-for-dns, whose members also have threeNames, with and without a final dot.
func playWaiting(t *testing.T, c Config, fault testdns.Fault, tell func(*story)) {
	c.WaitForDNS = true
	playPrepared(t, c, func(s *story) {
		failDNS(s.T, fault)
		s.Routes = make(map[string][]*fakemember.Member)
		for i, m := range s.Members {
			srvTarget := strings.Replace(threeNames[i], ":", ".:", 1)
			for _, address := range []string{m.Address, threeNames[i], srvTarget} {
				s.Routes[address] = s.Members[i : i+1]
			}
		}
	}, tell)
}

func (s *story) newKVClient() pb.KVClient {
	conn, err := grpc.NewClient("passthrough:///gateway", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.lis.DialContext(ctx) }))
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { conn.Close() })
	return pb.NewKVClient(conn)
}

func (s *story) putWithin(timeout time.Duration, kv pb.KVClient) error {
	ctx, cancel := context.WithTimeout(s.Context(), timeout)
	defer cancel()
	_, err := kv.Put(ctx, &pb.PutRequest{})
	return err
}

func TestGatewayWorksSoonAfterItsNameResolves(t *testing.T) {
	for name, test := range map[string]struct {
		config Config
		fault  testdns.Fault
		wait   time.Duration
	}{
		"missing names":     {config: Config{Endpoints: threeNames}, fault: testdns.NoSuchName},
		"dropped names":     {config: Config{Endpoints: threeNames}, fault: testdns.Drops},
		"refused --cluster": {config: Config{Endpoints: threeNames[:1], Cluster: true}, fault: testdns.Refuses},
		"an hour":           {config: Config{Endpoints: threeNames[:1], Cluster: true}, fault: testdns.NoSuchName, wait: time.Hour},
		"missing SRV":       {config: Config{DiscoverySRV: "etcd.test", Credentials: insecure.NewCredentials()}, fault: testdns.NoSuchName},
		"dropped SRV":       {config: Config{DiscoverySRV: "etcd.test", Credentials: insecure.NewCredentials()}, fault: testdns.Drops},
	} {
		for _, test.config.GRPC = range []*GRPCConfig{nil, {}} {
			t.Run(fmt.Sprintf("%s,grpc=%t", name, test.config.GRPC != nil), func(t *testing.T) {
				logged, wait := captureLog(t), cmp.Or(test.wait, 100*time.Second)
				playWaiting(t, test.config, test.fault, func(s *story) { s.outlastsDNS(wait) })
				n := strings.Count(logged.String(), "WARN waiting for DNS names=")
				if n == 0 || n > 1+int(wait/time.Minute) {
					t.Errorf("the wait was logged %d times", n)
				}
				if beforeFault, _, _ := strings.Cut(logged.String(), "the test cuts"); strings.Count(beforeFault, "WARN") > n {
					t.Errorf("the log has another warning:\n%s", beforeFault)
				}
			})
		}
	}
}

// outlastsDNS repairs the DNS just after a lookup, and then cuts the first member off.
func (s *story) outlastsDNS(wait time.Duration) {
	kv := s.newKVClient()
	if !s.Relay && s.putWithin(2*time.Second, kv) == nil { // A client of the relay would now have its own backoff.
		s.Error("a write has succeeded during the wait")
	}
	time.Sleep(wait + time.Millisecond)
	if page := s.healthPage(); !strings.HasPrefix(page, "503") || !strings.Contains(page, "waiting for DNS") || !strings.Contains(page, "etcd.test") {
		s.Errorf("during the wait, /health is %s", page)
	}
	testdns.Fail(s.T, testdns.None)
	if err := s.putWithin(3*time.Second, kv); err != nil {
		s.Fatalf("after the wait: %v", err)
	}
	if puts, _ := s.Puts(); puts != 1 {
		s.Errorf("%d writes have arrived, want only the last", puts)
	}
	time.Sleep(7 * time.Second) // The relay holds no connection that has been idle for so long.
	if page := s.healthPage(); strings.Count(page, " healthy") != 3 || strings.Contains(page, "waiting") || strings.Contains(page, "warning") {
		s.Errorf("after the wait, /health is %s", page)
	}
	s.log.Info("the test cuts a member off")
	s.Set(func() { s.Members[0].Lost = true })
	s.Elect(s.Members[1])
	time.Sleep(2 * time.Second)
	if err := s.putWithin(time.Second, kv); err != nil {
		s.Errorf("after the partition: %v", err)
	}
}

func TestSlowDNSEndsTheWait(t *testing.T) {
	playWaiting(t, Config{Endpoints: threeNames}, testdns.Slow, func(s *story) {
		if err := s.putWithin(dnsHold, s.newKVClient()); err != nil {
			s.Error(err)
		}
	})
}

func TestOneEndpointEndsTheWait(t *testing.T) {
	playWaiting(t, Config{Endpoints: []string{threeNames[0], three[1]}}, testdns.Drops, func(s *story) {
		if err := s.putWithin(time.Second, s.newKVClient()); err != nil {
			s.Error(err)
		}
	})
}

func TestRelayedClientIsNotHeldForTheWholeWait(t *testing.T) {
	playWaiting(t, Config{Endpoints: threeNames}, testdns.NoSuchName, func(s *story) {
		client := s.connects()
		client.SetDeadline(time.Now().Add(dnsHold + time.Second))
		if _, err := client.Read(make([]byte, 1)); err != io.EOF {
			s.Errorf("the client reads %v, want EOF", err)
		}
	})
	playWaiting(t, Config{Endpoints: threeNames, GRPC: &GRPCConfig{}}, testdns.NoSuchName, func(s *story) {
		client := s.connects()
		client.SetDeadline(time.Now().Add(dnsHold + time.Second))
		io.WriteString(client, "GET /version HTTP/1.0\r\nHost: gateway\r\n\r\n")
		if response, _ := io.ReadAll(client); !strings.Contains(string(response), http.StatusText(http.StatusServiceUnavailable)) {
			s.Errorf("/version is %q, want status 503", response)
		}
	})
}

func TestLookupDoesNotDelayAStop(t *testing.T) {
	for _, c := range []Config{{Endpoints: threeNames}, {DiscoverySRV: "etcd.test", GRPC: &GRPCConfig{}}, {Endpoints: []string{threeNames[0], three[1]}}} {
		synctest.Test(t, func(t *testing.T) {
			failDNS(t, testdns.Drops)
			c.WaitForDNS = true
			g := newGateway(c, fakemember.Listen())
			g.dialer = func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
			ctx, cancel := context.WithCancel(t.Context()) // A deadline, unlike a signal, would interrupt the resolver.
			time.AfterFunc(time.Second, cancel)
			began := time.Now()
			if err := g.run(ctx, nil); err != nil || time.Since(began) > 1100*time.Millisecond {
				t.Errorf("%+v: stopped after %v with %v", c, time.Since(began), err)
			}
		})
	}
}

func TestUnresolvedNameIsAnErrorThatNamesTheFlag(t *testing.T) {
	testdns.Use(t, func() []string { return nil })
	testdns.Fail(t, testdns.NoSuchName)
	for _, c := range []Config{{Endpoints: threeNames}, {DiscoverySRV: "etcd.test"}} {
		c.ListenAddr = "127.0.0.1:0"
		if err := Run(t.Context(), c); err == nil || !strings.Contains(err.Error(), "--wait-for-dns") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestWaitDoesNotHideBadEndpoints(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := Run(ctx, Config{ListenAddr: "127.0.0.1:0", WaitForDNS: true}); err == nil {
		t.Error("the gateway has started without endpoints")
	}
	lis := listenOnLoopback(t)
	g := newGateway(Config{Endpoints: []string{lis.Addr().String()}, WaitForDNS: true}, lis)
	if err := g.run(ctx, nil); err == nil || !strings.Contains(err.Error(), "is this gateway itself") {
		t.Errorf("got %v, want a refusal of the gateway's own address", err)
	}
}
