package client_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// The addresses are like those that discovery finds in the records of a name. They are dialed for calls, checks and shims.
func TestAddressesOfANameInNoProxyHaveNoProxy(t *testing.T) {
	t.Setenv("no_proxy", "")
	t.Setenv("HTTPS_PROXY", "127.0.0.1:3128")
	t.Setenv("NO_PROXY", "etcd")
	inNetwork(t, func(t *testing.T, n *network) {
		var records resolver.State
		for i := range n.Members {
			address := fmt.Sprintf("192.0.2.%d:2379", i+1)
			n.Routes[address] = n.Members[i : i+1]
			records.Addresses = append(records.Addresses, resolver.Address{Addr: address, ServerName: service})
		}
		addresses := manual.NewBuilderWithScheme("records")
		addresses.InitialState(records)
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			if endpoint.Proxy(ctx, address) != nil {
				t.Errorf("%s would be dialed through the proxy", address)
			}
			return n.Dial(ctx, address)
		}
		options := append(client.DialOptions(client.WithDialer(dial), client.WithLogger(n.logger)),
			grpc.WithResolvers(addresses), grpc.WithTransportCredentials(insecure.NewCredentials()))
		channel, err := grpc.NewClient("records:///etcd", options...)
		if err != nil {
			t.Fatal(err)
		}
		defer channel.Close()
		channel.Connect()
		time.Sleep(10 * time.Second)
		n.Members[2].Stop()
		time.Sleep(time.Minute)
		if n.logged("192.0.2.3") == 0 {
			t.Error("the members are not checked")
		}
	})
}
