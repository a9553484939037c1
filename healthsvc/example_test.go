package healthsvc_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// This example follows a shim's heartbeats for up to a minute, until its member has a quorum.
func ExampleFollow() {
	address, stop := startFakeShim() // A real shim listens on port 2378 of its member's host.
	defer stop()

	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var report membership.Report
	err = healthsvc.Follow(ctx, conn, func(r membership.Report, _ time.Duration) {
		if r.Quorum {
			report = r
			cancel()
		}
	})
	if status.Code(err) != codes.Canceled {
		log.Fatal(err) // A long-running client would call Follow again, with backoff.
	}
	fmt.Printf("member %v has a quorum, and %v leads in term %d\n", report.Member, report.Leader, report.Term)
	// Output: member b2 has a quorum, and a1 leads in term 7
}

// startFakeShim serves the health protocol for an imaginary healthy follower.
func startFakeShim() (address string, stop func()) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	health, server := healthsvc.NewServer(), grpc.NewServer()
	healthpb.RegisterHealthServer(server, health)

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(lis) })
	running.Go(func() {
		report := membership.Report{Member: 0xb2, Leader: 0xa1, Term: 7, Quorum: true}
		for ctx.Err() == nil {
			health.Publish(healthsvc.State{Report: report, Serving: true, Read: true})
			time.Sleep(healthsvc.Beat)
		}
	})
	return lis.Addr().String(), func() {
		cancel()
		health.Stop()
		server.GracefulStop()
		running.Wait()
	}
}
