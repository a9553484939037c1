//go:build acceptance && linux

package programs

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

func TestCoreDNS(t *testing.T) {
	coredns := setting(t, "QUORUMWISE_COREDNS")
	compare(t, program{
		start:         func(in *instance) { startCoreDNS(in, coredns) },
		cutLength:     20 * time.Second,
		failoverLimit: slowFailover,
	})
}

// startCoreDNS looks one name up over and over. CoreDNS reads etcd for each query.
func startCoreDNS(in *instance, coredns string) {
	address := in.listen(in.name, 1053)
	in.put("/"+in.name+"/test/example/orders", `{"host": "127.0.0.7"}`)
	in.run("Corefile", replace(in, recipe(in, "CoreDNS"), "http://"+pageGateway, in.urls(" "), "/skydns", "/"+in.name, ":1053", ":"+in.port(1053)), coredns, "-conf")
	in.work(reads, func(ctx context.Context) error {
		return lookUp(ctx, address, "orders.example.test.", [4]byte{127, 0, 0, 7})
	})
}

// lookUp sends one query. Go's resolver would hide a failure by retrying.
func lookUp(ctx context.Context, server, name string, want [4]byte) error {
	query := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName(name), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}}}
	packet, err := query.Pack()
	if err != nil {
		return err
	}
	conn, err := net.Dial("udp", server)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	if _, err := conn.Write(packet); err != nil {
		return err
	}
	packet = make([]byte, 512)
	n, err := conn.Read(packet)
	if err != nil {
		return err
	}
	var response dnsmessage.Message
	if err := response.Unpack(packet[:n]); err != nil {
		return err
	}
	for _, answer := range response.Answers {
		if a, ok := answer.Body.(*dnsmessage.AResource); ok && a.A == want {
			return nil
		}
	}
	return fmt.Errorf("%v with %d answers", response.RCode, len(response.Answers))
}
