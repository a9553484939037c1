package load

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// companions are the clients that habits need besides the application's own.
type companions struct {
	rare  *clientv3.Client // nil unless it has rare calls to make
	idle  *clientv3.Client // nil unless it is there to be asked for its health
	stubs []*stub
	all   []io.Closer
}

func (c *companions) close() {
	for _, client := range c.all {
		client.Close()
	}
}

// connectCompanions comes before all streams, which can take so long that a certificate expires meanwhile.
func (a *app) connectCompanions() (err error) {
	c := &a.companions
	if a.Habits.Rare.Every > 0 {
		if c.rare, err = a.openCompanion(); err == nil {
			err = a.firstCall(c.rare)
		}
		if err != nil {
			return fmt.Errorf("connect the client with rare calls: %w", err)
		}
	}
	if a.isAsked() && a.Habits.Health.Idle {
		if c.idle, err = a.openCompanion(); err != nil {
			return fmt.Errorf("connect the idle client: %w", err)
		}
	}
	if !a.Habits.Stubs.Exist() {
		return nil
	}
	for i, endpoint := range a.Endpoints {
		s, address := &stub{app: a, number: i}, cmp.Or(a.Gateway, endpoint)
		if err := s.connect(address); err != nil {
			return fmt.Errorf("connect stub client %d to %s: %w", i, address, err)
		}
		c.stubs = append(c.stubs, s)
	}
	return nil
}

// openCompanion makes a client that lasts as long as the application.
func (a *app) openCompanion() (*clientv3.Client, error) {
	cli, err := a.openApart()
	if err == nil {
		a.companions.all = append(a.companions.all, cli)
	}
	return cli, err
}

// openApart makes a client that shares nothing with the application's own. Its connections are not recorded.
func (a *app) openApart() (*clientv3.Client, error) {
	other := app{Config: a.Config, dial: a.dial, life: a.life, out: &recorder{emit: func(Record) {}}}
	other.log = cmp.Or(a.log, slog.Default()).With("companion", true) // Clients with the same logger share their checks.
	return other.open()
}

// firstCall makes a client connect, which gRPC does only for a call.
func (a *app) firstCall(kv clientv3.KV) error {
	return a.do(func(ctx context.Context) error {
		_, err := kv.Get(ctx, QuietKey)
		return err
	})
}
