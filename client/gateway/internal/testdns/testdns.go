// Package testdns is for the gateway's tests, and answers their DNS queries from memory.
package testdns

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// Install replaces the default resolver. It belongs in TestMain, because gRPC's dial goroutines read the resolver even
// after their channel has been closed.
func Install() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: dial}
	// The first lookup makes channels of package net, which must not belong to a synctest bubble.
	_, _ = net.DefaultResolver.LookupHost(context.Background(), "nobody.test")
}

// Fault is a way in which the DNS server fails.
type Fault int32

// These are the arguments of [Fail].
const (
	None Fault = iota
	NoSuchName
	Refuses
	Drops
	Slow // Each answer takes three seconds.
)

var currentFault atomic.Int32

// Fail applies a fault to the test's further queries.
func Fail(t *testing.T, f Fault) {
	currentFault.Store(int32(f))
	t.Cleanup(func() { currentFault.Store(int32(None)) })
}

// currentHosts is what [Use] was given by the test that runs, or nil.
var currentHosts atomic.Pointer[func() []string]

// Use answers all lookups of the test. hosts is called for each query, and returns the targets of the SRV records.
func Use(t *testing.T, hosts func() []string) {
	currentHosts.Store(&hosts)
	t.Cleanup(func() { currentHosts.Store(nil) })
}

func dial(context.Context, string, string) (net.Conn, error) {
	hosts := currentHosts.Load()
	if hosts == nil {
		return nil, errors.New("this test has no DNS server: call testdns.Use")
	}
	here, there := net.Pipe()
	go serve(there, (*hosts)())
	return here, nil
}

// serve answers every query for SRV records with the given hosts, and gives each host an address.
func serve(conn net.Conn, hosts []string) {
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
		switch Fault(currentFault.Load()) {
		case NoSuchName:
			m.RCode, m.Answers = dnsmessage.RCodeNameError, nil
		case Refuses:
			m.RCode, m.Answers = dnsmessage.RCodeRefused, nil
		case Drops:
			continue
		case Slow:
			time.Sleep(3 * time.Second)
		case None:
		}
		text, err := m.Pack()
		if err != nil {
			panic(err)
		}
		conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...))
	}
}
