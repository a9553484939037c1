//go:build acceptance

package inproc

import (
	"context"
	"net"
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

func TestAttachedShimFollowsItsMember(t *testing.T) {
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
	shim, err := Attach(cfg, servershim.Config{ElectionTimeout: time.Second, AllowDrain: "none"})
	must(err)
	etcd, err := embed.StartEtcd(cfg)
	must(err)
	defer etcd.Close()
	defer shim.Close()
	must(shim.Start(etcd))
	if shim.Start(etcd) == nil {
		t.Error("a second Start succeeds")
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	served := make(chan error, 1)
	go func() { served <- shim.Serve(lis) }()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	await := func(what string, at net.Listener, holds func(healthsvc.State) bool) {
		t.Helper()
		conn, err := servershim.TLS{}.Dial(at.Addr().String(), "")
		must(err)
		defer conn.Close()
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
	await("serving", etcd.Clients[0], func(s healthsvc.State) bool { return s.Serving })
	raiseAlarm(1)
	await("another member is corrupt", lis, func(s healthsvc.State) bool { return s.Serving && len(s.Alarms) > 0 })
	raiseAlarm(uint64(etcd.Server.MemberID()))
	await("this member is corrupt", lis, func(s healthsvc.State) bool { return !s.Serving && s.Corrupt })
	shim.Drain()
	await("draining", lis, func(s healthsvc.State) bool { return s.Draining })
	must(shim.Close())
	must(<-served)
}
