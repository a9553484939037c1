package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// These are results in the notation of summary.
const (
	direct   = "m1 m2 m3 (etcd)"
	pinned   = "etcd#1 etcd#2 etcd#3 (etcd)"
	byRecord = "192.0.2.1=etcd 192.0.2.2=etcd 192.0.2.3=etcd (etcd)"
)

// summary writes endpoints as host=servername#member, fallbacks in parentheses, and warnings as !cause.
func summary(h *discovery.Handle) string {
	r, _ := h.Result()
	var words []string
	for _, e := range r.Endpoints {
		word := e.Address
		if e.ServerName != e.Address {
			word += "=" + e.ServerName
		}
		if e.Member != 0 {
			word += "#" + e.Member.String()
		}
		words = append(words, word)
	}
	for _, e := range r.Fallback {
		words = append(words, "("+e.Address+")")
	}
	for _, w := range r.Warnings {
		words = append(words, "!"+string(w.Cause))
	}
	return strings.ReplaceAll(strings.Join(words, " "), ":2379", "")
}

func expect(t *testing.T, h *discovery.Handle, after time.Duration, want string) {
	t.Helper()
	time.Sleep(after)
	if got := summary(h); got != want {
		t.Fatalf("after %v: got %q, want %q", after, got, want)
	}
}

func endpoints(hosts ...string) []prober.Endpoint {
	var list []prober.Endpoint
	for _, host := range hosts {
		list = append(list, prober.Endpoint{Address: host + ":2379", ServerName: host + ":2379"})
	}
	return list
}

// open starts from the service address unless c has endpoints.
func (n *network) open(t *testing.T, c discovery.Config) *discovery.Handle {
	if c.Endpoints == nil {
		c.Endpoints = endpoints("etcd")
	}
	c.Dial, c.LookupHost, c.Logger = n.Dial, n.lookup, n.logger
	h := discovery.Open(c)
	t.Cleanup(h.Close)
	return h
}

// balanceInTurn makes each address go round its members.
func (n *network) balanceInTurn() {
	turns := map[string]int{}
	n.Balance = func(address string, members []*fakemember.Member) *fakemember.Member {
		turns[address]++
		return members[turns[address]%len(members)]
	}
}

func hideMembers(n *network) { n.advertise("http://hidden#:2379") }

type topologyCase struct {
	name    string
	setup   func(*network)
	config  discovery.Config
	login   bool
	always  bool // advertised URLs are allowed
	want    string
	logs    string // appears in the log exactly once
	never   string // an address that is not dialed
	late    bool   // a restart could explain the warning or the log line, so they take 40 s
	offline bool   // nothing is dialed
}

func runTopologies(t *testing.T, cases []topologyCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				if c.setup != nil {
					c.setup(n)
				}
				if c.always {
					c.config.Mode = discovery.Always
				}
				if c.login {
					n.Token, c.config.Login = token, membership.NewLogin("app", password)
				}
				h := n.open(t, c.config)
				early := c.want
				if c.late {
					early, _, _ = strings.Cut(c.want, " !")
				}
				expect(t, h, 10*time.Second, early)
				expect(t, h, 10*time.Second, early)
				dials, logins := n.Dials(""), n.logins()
				if c.late {
					if expect(t, h, 19*time.Second, early); n.logged("WARN") > 0 {
						t.Error("a warning was logged while a restart could explain it")
					}
					expect(t, h, 11*time.Second, c.want)
				}
				if c.logs != "" && n.logged(c.logs) != 1 {
					t.Errorf("%q was logged %d times, want once", c.logs, n.logged(c.logs))
				}
				if dials := n.Dials(c.never); dials > 0 && (c.never != "" || c.offline) {
					t.Errorf("%d connections to %q, want none", dials, c.never)
				}
				for _, m := range n.Members {
					if m.ClusterID == foreign && m.Requests("token") > 0 {
						t.Error("a foreign member was sent the token")
					}
				}
				if dials > 150 || logins > 1 {
					t.Errorf("%d connections and %d logins, want at most 150 and 1", dials, logins)
				}
			})
		})
	}
}

func TestSharedEndpointIsReplacedByItsMembers(t *testing.T) {
	runTopologies(t, []topologyCase{
		{name: "load balancer", always: true, want: direct, logs: "discovered etcd members"},
		{name: "load balancer with login", always: true, login: true, want: direct},
		{name: "load balancer without the required login", setup: func(n *network) { n.Token = token }, want: pinned},
		{name: "load balancer as the only way", late: true, always: true, setup: hideMembers, want: pinned, logs: "hidden2:2379: nothing listens there"},
		{name: "only the load balancer is advertised", setup: func(n *network) { n.advertise("http://etcd:2379") }, want: pinned},
		{name: "advertised load balancer with session affinity", always: true, want: direct, setup: func(n *network) {
			n.advertise("http://etcd:2379 http://m#:2379")
			n.Routes[service] = n.Members[:1]
		}},
		{
			name: "list after Sync", setup: func(n *network) { n.advertise("http://m#:2379 http://etcd:2379") },
			config: discovery.Config{Endpoints: endpoints("m1", "etcd", "m2", "etcd", "m3", "etcd")}, want: direct,
		},
		{name: "records", always: true, setup: func(n *network) { n.headless(n.Members...) }, want: direct},
		{name: "records as the only way", setup: func(n *network) { hideMembers(n); n.headless(n.Members...) }, want: byRecord},
		{name: "records that are load balancers", want: "192.0.2.1=etcd#1 192.0.2.1=etcd#2 192.0.2.1=etcd#3 (etcd)", setup: func(n *network) {
			hideMembers(n)
			n.headless(n.Members[:2]...)
			n.Routes["192.0.2.1:2379"], n.Routes["192.0.2.2:2379"] = n.Members, n.Members
			n.balanceInTurn() // By chance, the first record could miss a member.
		}},
		{name: "second load balancer that all advertise", always: true, want: direct, never: "other:2379", setup: func(n *network) {
			n.advertise("http://other:2379 http://m#:2379")
			n.Routes["other:2379"] = n.Members
		}},
		{name: "learner", always: true, setup: func(n *network) { n.add(ours).Learner = true }, want: direct, never: "m4:2379"},
	})
}

func TestAdvertisedURLsAreNotDialedByDefault(t *testing.T) {
	const advertised = "m1:2379"
	runTopologies(t, []topologyCase{
		{name: "load balancer", want: pinned, never: advertised},
		{name: "load balancer with login", login: true, want: pinned, never: advertised},
		{name: "frozen member", setup: func(n *network) { n.Members[2].Frozen = true }, want: "etcd#1 etcd#2 (etcd)", never: advertised},
		{name: "records", setup: func(n *network) { n.headless(n.Members...) }, want: byRecord, never: advertised},
		{name: "relay", config: discovery.Config{NoPinning: true}, want: "etcd !members_unreachable", logs: "--cluster", never: advertised},
		{name: "session affinity", late: true, want: "etcd !members_unreachable", logs: "WithDiscovery", never: advertised, setup: func(n *network) {
			n.advertise("http://etcd:2379 http://m#:2379")
			n.Routes[service] = n.Members[:1]
		}},
	})
}

func TestAddressIsUsedOnlyWhileItsNameResolvesToIt(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.headless(n.Members...)
		h := n.open(t, discovery.Config{})
		expect(t, h, time.Minute, byRecord)
		n.Set(func() { clear(n.records) }) // The lookup fails.
		expect(t, h, time.Minute, byRecord)
		n.Set(func() { n.headless(n.Members[:2]...) })
		expect(t, h, 31*time.Second, "192.0.2.1=etcd 192.0.2.2=etcd (etcd)")
		for range 3 {
			n.Set(func() { n.headless(n.Members[0]) })
			expect(t, h, 20*time.Minute, "etcd !single_endpoint")
			n.Set(func() { n.headless(n.Members...) })
			expect(t, h, 31*time.Second, byRecord)
		}
	})
}

// Every client sees an election at the same moment.
func TestFailureStartsNoSurveyOfAListOfMembers(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		h := n.open(t, discovery.Config{Endpoints: endpoints("m1", "m2", "m3")})
		time.Sleep(6 * time.Second)
		before := n.Dials("")
		h.Refresh()
		time.Sleep(time.Minute)
		if dials := n.Dials("") - before; dials > 0 {
			t.Errorf("%d connections after a failure, want none", dials)
		}
	})
}

// openFleet opens clients that share no discovery.
func (n *network) openFleet(t *testing.T, clients int, hosts ...string) (fleet []*discovery.Handle) {
	for i := range clients {
		fleet = append(fleet, n.open(t, discovery.Config{Endpoints: endpoints(hosts...), Shims: map[string]string{"unshared": fmt.Sprint(i)}}))
	}
	return fleet
}

func TestFirstSurveysOfAListAreSpread(t *testing.T) {
	const clients = 100
	inNetwork(t, func(t *testing.T, n *network) {
		n.openFleet(t, clients, "m1", "m2", "m3")
		time.Sleep(3 * time.Second)
		if early := n.Dials("m1:2379"); early < clients/5 || early > clients*4/5 {
			t.Errorf("%d of %d clients have begun after 3 s, want about half", early, clients)
		}
		time.Sleep(3 * time.Second)
		if all := n.Dials("m1:2379"); all != clients {
			t.Errorf("%d surveys, want one by each of the %d clients", all, clients)
		}
	})
}

// Each load balancer can lead to another member at first, so that the list looks like one of members.
func TestLoadBalancersAreFoundSoonAfterAStartInAnElection(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		for _, balancer := range []string{"lb1:2379", "lb2:2379", "lb3:2379"} {
			n.Routes[balancer] = n.Routes[service]
		}
		fleet := n.openFleet(t, 30, "lb1", "lb2", "lb3")
		observe := func(lost time.Time) {
			for _, h := range fleet {
				h.Observe(&prober.Snapshot{Members: []prober.Member{{ID: 1}, {ID: 2}, {ID: 3}}, Lost: lost})
			}
		}
		observe(time.Now())
		time.Sleep(1500 * time.Millisecond)
		observe(time.Time{})
		time.Sleep(4 * time.Second)
		for i, h := range fleet {
			if r, _ := h.Result(); len(r.Fallback) == 0 && len(r.Warnings) == 0 {
				t.Errorf("client %d is neither protected nor warned: %s", i, summary(h))
			}
		}
	})
}

func TestOtherEndpointsKeepTheirMeaning(t *testing.T) {
	runTopologies(t, []topologyCase{
		{name: "one member", config: discovery.Config{Endpoints: endpoints("m2")}, want: "m2 !single_endpoint", logs: "WithDiscovery", never: "m1:2379"},
		{name: "one member, always", config: discovery.Config{Endpoints: endpoints("m2"), Mode: discovery.Always}, want: "m1 m2 m3"},
		{name: "load balancer with one member", late: true, setup: func(n *network) { n.Routes[service] = n.Members[:1] }, want: "etcd !single_endpoint"},
		{name: "tunnel to one member", late: true, config: discovery.Config{Endpoints: endpoints("localhost")}, want: "localhost !single_endpoint",
			setup: func(n *network) { n.Routes["localhost:2379"] = n.Members[:1] }},
		{name: "two members", config: discovery.Config{Endpoints: endpoints("m1", "m2")}, want: "m1 m2", never: "m3:2379"},
		{name: "off", config: discovery.Config{Mode: discovery.Off}, want: "etcd !single_endpoint", offline: true},
		{name: "socket", config: discovery.Config{Endpoints: endpoints("unix:s")}, want: "unix:s !single_endpoint", offline: true},
		{name: "cluster of one", setup: func(n *network) { n.Routes[service] = []*fakemember.Member{n.add(foreign)} }, want: "etcd !single_member"},
		{name: "localhost, which all advertise", config: discovery.Config{Endpoints: endpoints("localhost")}, want: "localhost !single_endpoint", setup: func(n *network) {
			n.advertise("http://m#:2379 http://localhost:2379")
			n.Routes["localhost:2379"] = n.Members[:1]
		}},
		{name: "proxy that balances calls", want: "etcd !grpc_proxy", never: "m1:2379", setup: func(n *network) {
			proxy := n.add(foreign)
			proxy.ProxyFor, n.Routes[service] = n.Members[:3], []*fakemember.Member{proxy}
		}},
	})
}

func TestTransportSecurityIsNeverWeaker(t *testing.T) {
	https := func(n *network) { n.advertise("https://m#:2379") }
	runTopologies(t, []topologyCase{
		{name: "certificates for both names", always: true, setup: https, config: discovery.Config{Credentials: tlsFor("etcd", "m")}, want: direct},
		{name: "certificates for the service only", always: true, setup: https, config: discovery.Config{Credentials: tlsFor("etcd")}, want: "m1=etcd m2=etcd m3=etcd (etcd)"},
		{name: "members without TLS", always: true, config: discovery.Config{Credentials: tlsFor("etcd", "m")}, want: pinned, logs: "m1:2379: it has no TLS", never: "m1:2379"},
		{
			name: "login through a local tunnel", login: true, setup: func(n *network) { n.Routes["localhost:2379"] = n.Members },
			config: discovery.Config{Endpoints: endpoints("localhost")}, want: "localhost#1 localhost#2 localhost#3 (localhost)", never: "m1:2379",
		},
	})
}

func TestBadAnswersCauseBoundedWork(t *testing.T) {
	runTopologies(t, []topologyCase{
		{name: "nothing listens", late: true, setup: func(n *network) { delete(n.Routes, service) }, want: "etcd !discovery_failed", logs: `nothing listens there" cause=`},
		{name: "loopback URLs", always: true, setup: func(n *network) { n.advertise("http://127.0.0.#:2379") }, want: pinned, logs: "127.0.0.1:2379: it is local", never: "127.0.0.1:2379"},
		{name: "invalid URLs", always: true, setup: func(n *network) { n.advertise("ftp://m#") }, want: pinned, logs: "member 1 advertises an invalid URL"},
		{name: "URL that drops packets", late: true, always: true, setup: func(n *network) { n.Routes["m3:2379"] = nil }, want: "etcd#3 m1 m2 (etcd)", logs: "no answer in time"},
		{name: "URL of another member", late: true, always: true, setup: func(n *network) { n.Routes["m3:2379"] = n.Members[:1] }, want: "etcd#3 m1 m2 (etcd)", logs: "another member answers"},
		{name: "URL of a foreign cluster", late: true, always: true, login: true, want: "etcd#3 m1 m2 (etcd)", logs: "another cluster, c2,",
			setup: func(n *network) { n.Routes["m3:2379"] = []*fakemember.Member{n.add(foreign)} }},
		{name: "foreign member with the same ID", always: true, want: "etcd#3 m1 m2 (etcd)", setup: func(n *network) {
			twin := n.add(foreign)
			twin.ID, n.Routes["m3:2379"] = 3, []*fakemember.Member{twin}
		}},
		{name: "name of two clusters", setup: func(n *network) { n.add(foreign); n.headless(n.Members...) }, want: "etcd !mixed_clusters", logs: "[c1 c2]"},
		{name: "frozen member", always: true, setup: func(n *network) { n.Members[2].Frozen = true }, want: "m1 m2 (etcd)"},
		{name: "no pinning", late: true, always: true, setup: hideMembers, config: discovery.Config{NoPinning: true}, want: "etcd !members_unreachable"},
		{name: "session affinity and hidden members", late: true, want: "etcd !members_unreachable", logs: "session affinity", setup: func(n *network) {
			n.advertise("http://etcd:2379")
			n.Routes[service] = n.Members[:1]
		}},
		{name: "hundreds of addresses", want: byRecord, logs: "has 503 addresses", setup: func(n *network) {
			n.headless(n.Members...)
			for i := range 500 {
				n.records["etcd"] = append(n.records["etcd"], fmt.Sprintf("2001:db8::%x", i))
			}
		}},
	})
}

func (n *network) remove(m *fakemember.Member) {
	m.Removed = true
	delete(n.Routes, fmt.Sprintf("m%d:2379", m.ID))
	delete(n.Routes, fmt.Sprintf("192.0.2.%d:2379", m.ID))
}

func TestChangedRecordsAreFollowed(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		hideMembers(n)
		n.headless(n.Members...)
		h := n.open(t, discovery.Config{})
		expect(t, h, time.Minute, byRecord)
		n.Set(func() {
			delete(n.Routes, "192.0.2.3:2379")
			n.records["etcd"][2], n.Routes["192.0.2.9:2379"] = "192.0.2.9", n.Members[2:]
		})
		expect(t, h, 31*time.Second, "192.0.2.1=etcd 192.0.2.2=etcd 192.0.2.9=etcd (etcd)")
	})
}

func TestReplacementsAreFollowedWithoutTheGivenMember(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		h := n.open(t, discovery.Config{Endpoints: endpoints("m1"), Mode: discovery.Always})
		expect(t, h, time.Minute, "m1 m2 m3")
		n.Set(func() { n.remove(n.Members[0]); n.add(ours) })
		expect(t, h, 31*time.Second, "m1 m2 m3 m4")
		n.Set(func() { n.remove(n.Members[1]); n.add(ours) })
		h.Refresh()
		expect(t, h, 1600*time.Millisecond, "m1 m3 m4 m5")
	})
}

func TestMembersOutlastAnOutageButNotTheirCluster(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		h := n.open(t, discovery.Config{Mode: discovery.Always})
		expect(t, h, time.Second, direct)
		n.Set(func() { clear(n.Routes) })
		expect(t, h, 5*time.Minute, direct)
		n.Set(func() { n.Routes[service] = []*fakemember.Member{n.add(foreign), n.add(foreign), n.add(foreign)} })
		expect(t, h, 31*time.Second, "m4 m5 m6 (etcd)")
	})
}

func TestSilentMemberKeepsItsAddressUntilAnotherAnswersThere(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.Token = token
		h := n.open(t, discovery.Config{Mode: discovery.Always, Login: membership.NewLogin("app", password)})
		expect(t, h, time.Second, direct)
		n.Set(func() { n.Routes["m3:2379"], n.Routes[service] = nil, n.Members[:2] })
		h.Refresh()
		expect(t, h, 15*time.Second, direct)
		n.Set(func() { n.Routes["m3:2379"] = []*fakemember.Member{n.add(foreign)} })
		expect(t, h, 40*time.Second, "m1 m2 (etcd)")
		if n.Members[3].Requests("token") > 0 {
			t.Error("the foreign member was sent the token")
		}
	})
}

func TestSyncKeepsTheMembers(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		h := n.open(t, discovery.Config{})
		expect(t, h, time.Second, pinned)
		for _, m := range n.Members {
			n.Set(func() { m.Away = time.Millisecond }) // Otherwise the next survey can end before the first look.
		}
		h.SetEndpoints(endpoints("m1", "etcd", "m2", "etcd"))
		expect(t, h, 0, "etcd#1 etcd#2 etcd#3 m1 m2 (etcd)")
		expect(t, h, time.Second, "etcd#3 m1 m2 (etcd)")
		h.SetEndpoints(endpoints("m1", "m2"))
		expect(t, h, 0, "m1 m2")
	})
}

func TestSlowDNSOnlyDelaysDiscovery(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		h := discovery.Open(discovery.Config{Endpoints: endpoints("etcd"), LookupHost: n.lookup, Logger: n.logger,
			Dial: func(ctx context.Context, address string) (net.Conn, error) {
				trace := httptrace.ContextClientTrace(ctx)
				trace.DNSStart(httptrace.DNSStartInfo{})
				select {
				case <-time.After(5 * time.Second):
				case <-ctx.Done():
					return nil, ctx.Err()
				}
				trace.DNSDone(httptrace.DNSDoneInfo{})
				return n.Dial(ctx, address)
			}})
		defer h.Close()
		expect(t, h, 30*time.Second, pinned)
	})
}

func TestFrequentFailuresCauseFewSurveys(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		h := n.open(t, discovery.Config{Mode: discovery.Always})
		for range 25 {
			expect(t, h, 2*time.Second, direct)
			h.Refresh()
		}
		if surveys := n.Dials("m1:2379"); surveys > 10 {
			t.Errorf("%d full surveys, want at most 10", surveys)
		}
	})
}

func TestSteadyStateIsSharedAndCheap(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		first := n.open(t, discovery.Config{})
		var last *discovery.Handle
		for range 2000 {
			last = n.open(t, discovery.Config{})
		}
		first.Close()
		expect(t, last, 10*time.Minute, pinned)
		if dials := n.Dials(""); dials > 80 {
			t.Errorf("%d connections in ten minutes, want at most 80", dials)
		}
	})
}

func TestAResetDoesNotHideTheAlertBeforeIt(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		var alerted atomic.Bool
		h := discovery.Open(discovery.Config{Endpoints: endpoints("etcd"), LookupHost: n.lookup, Logger: n.logger, Dial: func(context.Context, string) (net.Conn, error) {
			if alerted.Swap(true) {
				return nil, errors.New("connection reset by peer")
			}
			return nil, errors.New("remote error: tls: certificate required")
		}})
		defer h.Close()
		time.Sleep(10 * time.Second)
		if n.logged("wants a client certificate: give one") == 0 {
			t.Error("the alert is not logged")
		}
	})
}

func TestNameIsLookedUpOnlyIfNoProxyResolvesIt(t *testing.T) {
	t.Setenv("no_proxy", "")
	t.Setenv("HTTPS_PROXY", "127.0.0.1:3128")
	for exceptions, want := range map[string]string{"": pinned, "etcd": byRecord} {
		t.Setenv("NO_PROXY", exceptions)
		inNetwork(t, func(t *testing.T, n *network) {
			hideMembers(n)
			n.headless(n.Members...)
			n.Routes["etcd:2379"] = n.Members
			n.balanceInTurn()
			expect(t, n.open(t, discovery.Config{}), time.Minute, want)
		})
	}
}
