//go:build acceptance

package command

import (
	"net"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// This test needs the quorum checks of a healthy member to pass in real time.
func TestRelayRoutesAndMetrics(t *testing.T) {
	members := startStubMembers(t, 2)
	first, address, metrics := members[1].address, "127.0.0.1:"+testport.Free(t), "127.0.0.1:"+testport.Free(t)
	start(t, "gateway", "start", "--grpc=false", "--endpoints", first+","+members[0].address, "--prefer=first", "--listen-addr", address, "--metrics-listen", metrics)
	awaitPage(t, "http://"+metrics+"/health", first+" healthy")
	client, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	awaitPage(t, "http://"+metrics+"/metrics",
		`quorumwise_gateway_connections{endpoint="`+first+`"} 1`,
		`quorumwise_gateway_members{endpoint="`+first+`",state="healthy"} 1`,
		`quorumwise_gateway_unprotected{cause="checks_fail"} 0`,
		"quorumwise_gateway_connection_limit [1-9]",
		`quorumwise_gateway_refused_connections_total \d`)
	// This series exists before the first failover.
	awaitPage(t, "http://"+metrics+"/metrics", `quorumwise_gateway_disconnects_total{endpoint="`+members[0].address+`",state="unhealthy"} 0`)
	members[1].partitioned.Store(true)
	awaitPage(t, "http://"+metrics+"/metrics", `quorumwise_gateway_disconnects_total{endpoint="`+first+`",state="unhealthy"} 1`)
}
