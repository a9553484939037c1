package client_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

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
			if time.Sleep(10 * time.Second); p.hasLogged(string(picker.CauseCannotConnect)) {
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
			time.Sleep(4 * time.Second)
			if got := client.Warnings(cli); len(got) != 1 || strings.Contains(got[0].Detail, "http") {
				t.Errorf("after %q, got the warnings %v, want one that does not advise http or https", text, got)
			}
		})
	}
}
