package route

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/balancer"
)

func TestProxyRepeatsAReadThatHasTimedOutOnlyWithinADeadline(t *testing.T) {
	limited, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	for _, tt := range []struct {
		name    string
		ctx     context.Context
		took    time.Duration
		retries bool
	}{
		{"an early failure", t.Context(), 0, true},
		{"all of etcd's timeout", t.Context(), retryLimit, false},
		{"the same with a deadline", limited, retryLimit, true},
	} {
		c := newCall(tt.ctx, request{kind: read})
		new(Conn).track(c, placement{started: time.Now().Add(-tt.took)})
		if got := proxyRetries(c, rpctypes.ErrGRPCTimeout); got != tt.retries {
			t.Errorf("%s: it is repeated: %t, want %t", tt.name, got, tt.retries)
		}
	}
}

func TestOnlyTheStreamsOfAProxyAreRefusedWithoutAMember(t *testing.T) {
	p := pickerOfAll("n n n")
	p.stranded, p.child = true, &connected{}
	for _, proxied := range []bool{true, false} {
		c := callOf(t.Context(), request{kind: watch})
		c.stream.proxied = proxied
		if _, err := p.Pick(balancer.PickInfo{Ctx: c}); errors.Is(err, errNoMember) != proxied {
			t.Errorf("proxied: %t, but got %v", proxied, err)
		}
	}
	if CanReopen(errNoMember) {
		t.Error("the stream would be reopened, and its client would not hear of the refusal")
	}
}
