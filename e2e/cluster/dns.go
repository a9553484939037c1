package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	// dnsVariable gives a child process the TCP address of its parent's DNS server.
	dnsVariable = "QUORUMWISE_DNS"
	// testDomain is reserved for tests by RFC 2606.
	testDomain = ".test"
)

// zone holds the A records of all clusters, because the resolver is global to the process too.
var zone = struct {
	sync.Mutex
	records map[string][]netip.Addr
}{records: map[string][]netip.Addr{}}

// SetRecords replaces the addresses of a name in the package's test DNS server. The name should end in ".test". Without
// addresses, the name does not exist. Processes started with [Role] can resolve the name, and so can the current
// process after [UseDNS].
func SetRecords(name string, addresses ...netip.Addr) {
	zone.Lock()
	defer zone.Unlock()
	if len(addresses) == 0 {
		delete(zone.records, zoneKey(name))
		return
	}
	zone.records[zoneKey(name)] = slices.Clone(addresses)
}

func zoneKey(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// UseDNS makes this process resolve only the names of [SetRecords] and of the hosts file, and reach
// them without a proxy. Call it from TestMain, before any lookup.
func UseDNS() {
	os.Setenv("NO_PROXY", testDomain+","+cmp.Or(os.Getenv("NO_PROXY"), os.Getenv("no_proxy")))
	if net.DefaultResolver != zoneResolver { // A simulation calls this again, when others may be dialling.
		net.DefaultResolver = zoneResolver
	}
}

var zoneResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go serveDNS(server) // ends when the resolver closes its side
	return client, nil
}}

// useParentDNS makes a child process resolve names at its parent.
func useParentDNS() {
	address := os.Getenv(dnsVariable)
	if address == "" {
		return
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}
}

// serveDNS answers one query in the framing of DNS over TCP.
func serveDNS(conn net.Conn) {
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(5 * time.Second))
	var size uint16
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return
	}
	packed := make([]byte, size)
	if _, err := io.ReadFull(conn, packed); err != nil {
		return
	}
	var query dnsmessage.Message
	if err := query.Unpack(packed); err != nil || len(query.Questions) != 1 {
		return
	}
	if packed, err := answerDNS(query.ID, query.Questions[0]).Pack(); err == nil {
		conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(packed))), packed...))
	}
}

func answerDNS(id uint16, question dnsmessage.Question) *dnsmessage.Message {
	zone.Lock()
	defer zone.Unlock()
	reply := &dnsmessage.Message{
		Header:    dnsmessage.Header{ID: id, Response: true, Authoritative: true},
		Questions: []dnsmessage.Question{question},
	}
	addresses, exists := zone.records[zoneKey(question.Name.String())]
	if !exists {
		reply.RCode = dnsmessage.RCodeNameError
	}
	for _, address := range addresses {
		record := dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET}}
		switch {
		case question.Type == dnsmessage.TypeA && address.Is4():
			record.Body = &dnsmessage.AResource{A: address.As4()}
		case question.Type == dnsmessage.TypeAAAA && address.Is6():
			record.Body = &dnsmessage.AAAAResource{AAAA: address.As16()}
		default:
			continue
		}
		reply.Answers = append(reply.Answers, record)
	}
	return reply
}
