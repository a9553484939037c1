package healthsvc

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

func TestDrainPolicy(t *testing.T) {
	callers := []caller{
		{address: "stranger"},
		{address: "local", origin: origin{local: true}},
		{address: "app", verified: true, commonName: "app"},
		{address: "ops", verified: true, commonName: "ops"},
	}
	for _, tt := range []struct {
		policy  DrainPolicy
		allowed string
		invalid bool
	}{
		{policy: "", allowed: "local"},
		{policy: "local,verified", allowed: "local app ops"},
		{policy: "none"},
		{policy: "local", allowed: "local"},
		{policy: "verified", allowed: "app ops"},
		{policy: "cn=ops", allowed: "ops"},
		{policy: "local, cn=ops,\r", allowed: "local ops"},
		{policy: "cn=", invalid: true},
		{policy: "none,local", invalid: true},
		{policy: "all", invalid: true},
		{policy: ",", invalid: true},
	} {
		var allowed []string
		for _, c := range callers {
			if tt.policy.allows(c) {
				allowed = append(allowed, c.address)
			}
		}
		if err := tt.policy.Validate(); (err != nil) != tt.invalid || strings.Join(allowed, " ") != tt.allowed {
			t.Errorf("%q allows %v with error %v, want %q", tt.policy, allowed, err, tt.allowed)
		}
	}
}

func TestDrainCanBeCheckedButIsNotListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, state := NewServer(), healthy
		state.Draining = true
		srv.Publish(state)
		if list, err := srv.List(t.Context(), nil); err != nil || list.Statuses[Drain] != nil {
			t.Errorf("List during a drain: %v, %v", list, err)
		}
		answer, err := srv.Check(t.Context(), &healthpb.HealthCheckRequest{Service: Drain})
		if answer.GetStatus() != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("Check: %v, %v", answer, err)
		}
	})
}

func TestDrainsAndRefusalsAreLogged(t *testing.T) {
	var log strings.Builder
	srv := NewServer()
	srv.SetDrainPolicy("cn=ops", slog.New(slog.NewTextHandler(&log, nil)))
	for range 3 {
		if _, err := srv.beginDrain(caller{address: "a:1", verified: true, commonName: "app"}); status.Code(err) != codes.PermissionDenied {
			t.Errorf("got %v, want a refusal", err)
		}
	}
	end, err := srv.beginDrain(caller{address: "b:2", verified: true, commonName: "ops", declaresDrain: true})
	if err != nil {
		t.Fatal(err)
	}
	end()
	for _, line := range []string{`refused" client=a:1 cn=app`, `started" client=b:2 cn=ops`, `ended" client=b:2 cn=ops`} {
		if strings.Count(log.String(), line) != 1 {
			t.Errorf("want %s once in:\n%s", line, &log)
		}
	}
}

func TestFullServerCanBeDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := NewServer()
		for range maxListeners {
			srv.listeners[new(listener)] = struct{}{}
		}
		ctx, cancel := context.WithCancel(drainingFrom(t, localPeer))
		defer cancel()
		if err := srv.Watch(&healthpb.HealthCheckRequest{Service: Quorum}, &fakeStream{ctx: ctx}); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("one more listener: %v", err)
		}
		go srv.Watch(&healthpb.HealthCheckRequest{Service: Drain}, &fakeStream{ctx: ctx})
		if synctest.Wait(); !srv.Draining() {
			t.Error("the member does not drain")
		}
	})
}
