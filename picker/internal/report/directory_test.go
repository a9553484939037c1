package report

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/prober"
)

const targetOfClient = compat.TargetPrefix + "0x1/a:2379"

func isListed(target string) bool {
	_, listed := directory.Load(target)
	return listed
}

// Other channels can share a target, and would get each other's reports.
func TestOnlyTheChannelsOfClientv3AreListed(t *testing.T) {
	for target, want := range map[string]bool{targetOfClient: true, "dns:///a:2379": false} {
		report := &Report{}
		if report.List(target); isListed(target) != want {
			t.Errorf("%s is listed: %t, want %t", target, !want, want)
		}
		report.Unlist(target)
	}
}

// The channel of a Dial has the target of its client, and its policy closes first.
func TestOnlyItsOwnPolicyUnlistsAReport(t *testing.T) {
	own := &Report{}
	own.List(targetOfClient)
	if new(Report).Unlist(targetOfClient); !isListed(targetOfClient) {
		t.Error("another policy has removed the report")
	}
	if own.Unlist(targetOfClient); isListed(targetOfClient) {
		t.Error("the report outlasts its policy")
	}
}

// A report can be listed for a moment longer, and a new client can have the address of a closed one.
func TestClosedChannelHasNoSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
		conn, err := grpc.NewClient("passthrough:///a:2379", grpc.WithContextDialer(refuse), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		directory.Store(conn.CanonicalTarget(), &Report{snapshot: &prober.Snapshot{}})
		defer directory.Delete(conn.CanonicalTarget())
		if s := Read(t.Context(), conn, route.Report.Last); s != nil {
			t.Errorf("got %+v, want none", s)
		}
	})
}
