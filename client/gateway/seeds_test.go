package gateway

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// dns answers every query for SRV records with the given hosts, and gives each host an address.
func dns(conn net.Conn, hosts []string) {
	defer conn.Close()
	var size uint16
	for binary.Read(conn, binary.BigEndian, &size) == nil {
		query := make([]byte, size)
		io.ReadFull(conn, query)
		var m dnsmessage.Message
		if err := m.Unpack(query); err != nil {
			panic(err)
		}
		m.Response, m.Additionals = true, nil
		q := m.Questions[0]
		answer := func(body dnsmessage.ResourceBody) {
			m.Answers = append(m.Answers, dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class}, Body: body})
		}
		switch q.Type {
		case dnsmessage.TypeSRV:
			for i, h := range hosts {
				if !strings.Contains(q.Name.String(), "-ssl") {
					h = "plain." + h // to be left out
				}
				answer(&dnsmessage.SRVResource{Priority: uint16(9 - i), Weight: uint16(i + 1), Port: 2379, Target: dnsmessage.MustNewName(h + ".")})
			}
		case dnsmessage.TypeA:
			answer(&dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}})
		}
		text, err := m.Pack()
		if err != nil {
			panic(err)
		}
		conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...))
	}
}

// dnsHosts is what [useDNS] was given by the test that runs, or nil.
var dnsHosts atomic.Pointer[func() []string]

// dialTestDNS serves the resolver that TestMain installs. A test must not replace the resolver
// itself, because gRPC's dial goroutines read it even after their channel has been closed.
func dialTestDNS(context.Context, string, string) (net.Conn, error) {
	hosts := dnsHosts.Load()
	if hosts == nil {
		return nil, errors.New("this test has no DNS server: call useDNS")
	}
	here, there := net.Pipe()
	go dns(there, (*hosts)())
	return here, nil
}

// useDNS answers all lookups of the test from memory. hosts is called for each query.
func useDNS(t *testing.T, hosts func() []string) {
	dnsHosts.Store(&hosts)
	t.Cleanup(func() { dnsHosts.Store(nil) })
}

func TestSRVRecordsAreReadAgain(t *testing.T) {
	var hosts atomic.Value
	hosts.Store([]string{"a.test"})
	useDNS(t, func() []string { return hosts.Load().([]string) })
	logged := captureLog(t)
	g := newGateway(Config{DiscoverySRV: "etcd.test"}, nil)
	initial, err := g.seeds()
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		changed := make(chan []seed)
		go g.followSRV(t.Context(), initial, changed)
		time.Sleep(time.Minute)
		hosts.Store([]string{})
		time.Sleep(5 * time.Minute)
		hosts.Store([]string{"a.test", "b.test"})
		seeds := <-changed
		const want = "b.test:2379 map[a.test:2379:{9 1} b.test:2379:{8 2}]"
		if got := fmt.Sprint(seeds[0].Address(), " ", sharesOf(endpointsOf(seeds), seeds)); got != want {
			t.Errorf("the first seed and the shares are %s, want %s", got, want)
		}
	})
	if n := strings.Count(logged.String(), "cannot read the SRV records"); n != 1 {
		t.Errorf("the failure was logged %d times:\n%s", n, logged)
	}
}

func TestEndpointsAsPeopleWriteThem(t *testing.T) {
	for text, want := range map[string]string{
		"a:2379": "a:2379", " b:2379": "b:2379", "https://a:2379/": "a:2379", "[::1]:2379": "[::1]:2379", "https://[::1]:2379": "[::1]:2379",
		"a.example.com.:2379": "a.example.com:2379", "'a'\r\nb,a:2379,": "a:2379 b:2379",
	} {
		seeds, err := Config{Endpoints: []string{text}}.seeds()
		if got := strings.Join(addressesOf(endpointsOf(seeds)), " "); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestSlowLookupDoesNotCountAgainstTheDialTimeout(t *testing.T) {
	const timeout = 300 * time.Millisecond
	useDNS(t, sync.OnceValue(func() []string { time.Sleep(2 * timeout); return nil }))
	_, port, _ := net.SplitHostPort(listenOnLoopback(t).Addr().String())
	conn, err := newGateway(Config{DialTimeout: timeout}, listenOnLoopback(t)).dialWithTimeout(t.Context(), "a.test:"+port)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestNameOfTheGatewayItselfIsNotDialled(t *testing.T) {
	useDNS(t, func() []string { return nil })
	g := newGateway(Config{}, listenOnLoopback(t))
	_, port, _ := net.SplitHostPort(g.listener.Addr().String())
	if _, err := g.dial(t.Context(), "a.test:"+port); err == nil || !strings.Contains(err.Error(), "is this gateway itself") {
		t.Errorf("got %v, want a refusal", err)
	}
}
