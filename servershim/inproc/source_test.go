//go:build acceptance

package inproc

import (
	"context"
	"net/url"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim"
)

func TestShimFollowsTheAlarmsAndTheDrainOfItsMember(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := embed.NewConfig()
	cfg.Dir, cfg.LogLevel, cfg.TickMs, cfg.ElectionMs = t.TempDir(), "panic", 10, 100
	anywhere := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenClientUrls, cfg.ListenPeerUrls = anywhere, anywhere
	etcd, err := StartEtcd(cfg, servershim.Options{ElectionTimeout: time.Second, AllowDrain: "none"})
	must(err)
	defer etcd.Close()
	conn, err := servershim.TLS{}.Dial(etcd.Clients[0].Addr().String(), "")
	must(err)
	defer conn.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	await := func(what string, holds func(healthsvc.State) bool) {
		t.Helper()
		for state, err := healthsvc.Ask(ctx, conn); !holds(state); state, err = healthsvc.Ask(ctx, conn) {
			if time.Sleep(healthsvc.Beat); ctx.Err() != nil {
				t.Fatalf("%s: %+v, %v", what, state, err)
			}
		}
		if err := healthsvc.HoldDrain(ctx, conn, cancel); status.Code(err) != codes.PermissionDenied {
			t.Errorf("a drain against the policy: %v", err)
		}
	}
	raiseAlarm := func(member uint64) {
		_, err := etcd.Server.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: member, Alarm: pb.AlarmType_CORRUPT})
		must(err)
	}
	await("serving", func(s healthsvc.State) bool { return s.Serving })
	raiseAlarm(1)
	await("another member is corrupt", func(s healthsvc.State) bool { return s.Serving && len(s.Alarms) > 0 })
	raiseAlarm(uint64(etcd.Server.MemberID()))
	await("this member is corrupt", func(s healthsvc.State) bool { return !s.Serving && s.Corrupt })
	etcd.Drain()
	await("draining", func(s healthsvc.State) bool { return s.Draining })
}
