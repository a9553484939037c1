package client_test

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/prober"
)

func resolved(cause prober.Cause) string { return `warning resolved" cause=` + string(cause) }

func TestOutageResolvesNoWarning(t *testing.T) {
	for cause, endpoints := range map[prober.Cause][]string{
		client.CauseSingleEndpoint:  {"m1:2379"},
		client.CauseLeaderNotListed: {"m2:2379", "m3:2379"},
		client.CauseSameMember:      {"m1:2379", "alias:2379"},
	} {
		t.Run(string(cause), func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				n.advertise("http://m#:2379")
				n.Routes["alias:2379"] = n.Members[:1]
				cli := n.connect(t, clientv3.Config{Endpoints: endpoints})
				time.Sleep(time.Minute)
				expectWarnings(t, cli, cause)
				for _, m := range n.Members {
					m.Stop()
				}
				if time.Sleep(10 * time.Minute); n.logged(resolved(cause)) > 0 {
					t.Error("the warning was logged as resolved while all members were down")
				}
			})
		})
	}
}

func TestCannotConnectIsResolvedByAConnectionAndNotByAnOutage(t *testing.T) {
	for _, outage := range []time.Duration{2 * time.Second, time.Minute} {
		onDataPath(t, threeMembers, func(t *testing.T, p *dataPath, cli *clientv3.Client) {
			client.Changes(t.Context(), cli) // The client does not rest, and so notices a short outage.
			p.change(func() { p.refusal = errExpired; p.conns["b:2379"].Close() })
			time.Sleep(10 * time.Second)
			expectWarnings(t, cli, client.CauseCannotConnect)
			setAllLost(p.cluster, true)
			time.Sleep(outage)
			setAllLost(p.cluster, false)
			if time.Sleep(10 * time.Second); p.hasLogged(resolved(client.CauseCannotConnect)) {
				t.Errorf("an outage of %v has resolved the warning", outage)
			}
			p.change(func() { p.refusal = nil })
			if time.Sleep(10 * time.Second); !p.hasLogged(resolved(client.CauseCannotConnect)) {
				t.Errorf("after an outage of %v, a new connection has not resolved the warning", outage)
			}
		})
	}
}

// clientv3's AutoSync makes the same call.
func TestListingAllMembersResolvesTheWarningsOfDiscovery(t *testing.T) {
	for cause, endpoint := range map[prober.Cause]string{client.CauseSingleEndpoint: "m1:2379", client.CauseDiscoveryFailed: "nowhere:2379"} {
		t.Run(string(cause), func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				n.advertise("http://m#:2379")
				cli := n.connect(t, clientv3.Config{Endpoints: []string{"m1:2379"}})
				cli.SetEndpoints(endpoint)
				time.Sleep(time.Minute)
				cli.SetEndpoints("m1:2379", "m2:2379", "m3:2379")
				time.Sleep(time.Minute)
				expectWarnings(t, cli)
				if lines := n.logged(resolved(cause)); lines != 1 {
					t.Errorf("the end of the warning was logged %d times, want once", lines)
				}
			})
		})
	}
}

func TestAnotherSingleEndpointResolvesNoWarning(t *testing.T) {
	for _, options := range [][]client.Option{nil, {client.WithoutDiscovery()}} {
		inNetwork(t, func(t *testing.T, n *network) {
			n.advertise("http://m#:2379")
			cli := n.connect(t, clientv3.Config{Endpoints: []string{"m1:2379"}}, options...)
			time.Sleep(time.Minute)
			cli.SetEndpoints("m2:2379")
			time.Sleep(time.Minute)
			expectWarnings(t, cli, client.CauseSingleEndpoint)
			if n.logged("warning resolved") > 0 {
				t.Error("the warning was logged as resolved, but the client still has one endpoint")
			}
		})
	}
}

func TestClosingAClientResolvesNoWarning(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.advertise("http://m#:2379")
		cli := n.connect(t, clientv3.Config{Endpoints: []string{"m1:2379"}})
		time.Sleep(time.Minute)
		expectWarnings(t, cli, client.CauseSingleEndpoint)
		cli.Close()
		if time.Sleep(time.Minute); n.logged("warning resolved") > 0 {
			t.Error("the warning was logged as resolved, but the endpoint is still the only one")
		}
	})
}
