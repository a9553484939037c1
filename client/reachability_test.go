package client_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/picker"
)

// A server that shuts down closes its port and then one connection after the other. So it can pass a check after the
// client has lost its data connection.
func TestStoppingMemberIsNotBlamedOnTheClient(t *testing.T) {
	for _, checksPassFor := range []time.Duration{0, 300 * time.Millisecond} {
		onDataPath(t, threeMembers, func(t *testing.T, p *dataPath, _ *clientv3.Client) {
			time.Sleep(time.Minute)
			p.change(func() { p.refusal = errors.New("connection refused"); p.conns["b:2379"].Close() })
			time.Sleep(checksPassFor)
			p.cluster.Members[1].Stop()
			if time.Sleep(time.Minute); p.hasLogged(string(picker.CauseCannotConnect)) {
				t.Errorf("a member that has passed checks for another %v is reported as passing them", checksPassFor)
			}
		})
	}
}

func TestIdleClientWarnsWhenOnlyChecksReachAMember(t *testing.T) {
	onDataPath(t, threeMembers, func(t *testing.T, p *dataPath, _ *clientv3.Client) {
		time.Sleep(time.Minute)
		p.change(func() { p.refusal = errExpired; p.conns["b:2379"].Close() })
		if time.Sleep(4 * time.Second); !p.hasLogged(string(picker.CauseCannotConnect)) {
			t.Error("no warning was logged")
		}
	})
}

// The checks pass with the same scheme, so that cannot be the cause.
func TestCannotConnectAdvisesNoOtherScheme(t *testing.T) {
	for _, text := range []string{"error reading server preface: EOF", "authentication handshake failed: EOF"} {
		onDataPath(t, threeMembers, func(t *testing.T, p *dataPath, cli *clientv3.Client) {
			p.change(func() { p.refusal = errors.New(text); p.conns["b:2379"].Close() })
			time.Sleep(41 * time.Second)
			if got := client.Warnings(cli); len(got) != 1 || strings.Contains(got[0].Detail, "http") {
				t.Errorf("after %q, got the warnings %v, want one that does not advise http or https", text, got)
			}
		})
	}
}

// The member that stops passes one more check. The other's recovery then slows the rounds down, so that its next check
// can be almost 4 s away.
func TestMemberThatStopsWhileAnotherRecoversIsNotBlamedOnTheNetwork(t *testing.T) {
	for recovery := 500 * time.Millisecond; recovery < 900*time.Millisecond; recovery += 50 * time.Millisecond {
		inNetwork(t, func(t *testing.T, n *network) {
			stopping, beginStop := context.WithCancel(t.Context())
			dial := func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := n.Dial(ctx, address)
				isData := credentials.ClientHandshakeInfoFromContext(ctx).Attributes != nil
				if err == nil && isData && stopping.Err() == nil {
					context.AfterFunc(stopping, func() { conn.Close() })
				}
				return conn, err
			}
			cli := n.connect(t, clientv3.Config{DialOptions: client.DialOptions(client.WithDialer(dial), client.WithLogger(n.logger))})
			expectAnswers(t, cli, put)
			n.Set(func() { n.Members[1].CutOff = true })
			client.Health(cli)
			time.Sleep(7 * time.Second)
			expectAnswers(t, cli, put)

			n.Set(func() { n.Routes[service] = n.Members[:2] })
			beginStop()
			time.Sleep(300 * time.Millisecond)
			n.Members[2].Stop()
			time.Sleep(recovery)
			n.Set(func() { n.Members[1].CutOff = false })
			if time.Sleep(4 * time.Second); n.logged("remedy=") > 0 {
				t.Errorf("a recovery %v after the stop has caused a warning", recovery)
			}
		})
	}
}

func TestMemberAtAStaleAddressIsUnhealthyLongBeforeTheWarning(t *testing.T) {
	onDataPath(t, threeMembers, func(t *testing.T, p *dataPath, cli *clientv3.Client) {
		p.change(func() { p.refusal = errors.New("no route to host"); p.conns["b:2379"].Close() })
		time.Sleep(4 * time.Second)
		if b := client.Health(cli)[1]; b.State != client.Unhealthy {
			t.Errorf("got %+v, want an unhealthy member", b)
		}
		time.Sleep(31 * time.Second)
		expectWarnings(t, cli)
		if time.Sleep(6 * time.Second); !p.hasLogged(string(picker.CauseCannotConnect)) {
			t.Error("no warning was logged")
		}
	})
}
