package client_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// blockedHandler has no lock, unlike those of package slog. A goroutine that waits for one would stop virtual time.
type blockedHandler struct {
	slog.Handler
	unblocked chan struct{}
}

func (h blockedHandler) Handle(context.Context, slog.Record) error {
	<-h.unblocked
	return nil
}

func (blockedHandler) Enabled(context.Context, slog.Level) bool { return true }

func TestBlockedLogDelaysNoCallNoFailoverAndNoClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		handler := blockedHandler{slog.DiscardHandler, make(chan struct{})}
		defer close(handler.unblocked)
		cli, err := client.New(clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop()}, client.WithDialer(c.Dial), client.WithLogger(slog.New(handler)))
		if err != nil {
			t.Fatal(err)
		}
		for _, follower := range c.Members[1:] {
			time.Sleep(5 * time.Second)
			c.Set(func() { follower.Lost = true })
			began := time.Now()
			for range len(c.Members) { // Range reads take turns.
				if _, err := cli.Get(t.Context(), "", clientv3.WithPrefix()); err != nil || time.Since(began) > 500*time.Millisecond {
					t.Errorf("a read has returned %v after %v", err, time.Since(began))
				}
			}
			c.Set(func() { follower.Lost = false })
		}
		began := time.Now()
		if cli.Close(); time.Since(began) >= time.Second {
			t.Errorf("Close took %v", time.Since(began))
		}
	})
}

// With one endpoint left, the policy closes its prober. Status has a channel of its own, which it closes too.
func TestBlockedLogDelaysNoCallThatClosesSomething(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		handler := blockedHandler{slog.DiscardHandler, make(chan struct{})}
		defer close(handler.unblocked)
		cli, err := client.New(clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop()}, client.WithDialer(c.Dial), client.WithLogger(slog.New(handler)))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		time.Sleep(time.Second)
		began := time.Now()
		cli.SetEndpoints(threeMembers[0])
		_, getErr := cli.Get(t.Context(), "key")
		_, statusErr := cli.Status(t.Context(), threeMembers[0])
		if err := errors.Join(getErr, statusErr); err != nil || time.Since(began) > 100*time.Millisecond {
			t.Errorf("the calls have returned %v after %v", err, time.Since(began))
		}
	})
}
