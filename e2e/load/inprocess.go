package load

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

type dialFunc = func(ctx context.Context, address string) (net.Conn, error)

// simulatedNetwork is a [cluster.Network] that exists only in this process, so that no other process can use it.
type simulatedNetwork interface {
	Dialer(host string) dialFunc
}

// startInProcess runs the application as goroutines. All its channels and timers are made by the caller or by those
// goroutines, so it can run in a testing/synctest bubble.
func startInProcess(cfg Config, dial dialFunc, log string) (*App, error) {
	if cfg.Client != Ours && cfg.Client != Official {
		return nil, fmt.Errorf("the client %q is another program: run it on a real network", cfg.Client)
	}
	if err := os.MkdirAll(filepath.Dir(log), 0o755); err != nil {
		return nil, err
	}
	logFile, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	life, kill := context.WithCancel(context.Background())
	started := &App{Process: &cluster.Process{Log: log, Done: make(chan struct{})}, standsBy: make(chan struct{})}
	started.kill = func() {
		kill()
		<-started.Done
	}
	emit := func(r Record) {
		if life.Err() == nil { // A killed process reports no cancelled calls either.
			started.add(r)
		}
	}
	a := &app{Config: cfg, dial: dial, log: slog.New(slog.NewTextHandler(logFile, nil)), out: &recorder{emit: emit}}
	a.prepare(life)
	started.finish, started.enter = a.phases.closeDown, a.phases.enter
	go func() {
		defer close(started.Done)
		defer logFile.Close()
		closed, err := a.run()
		if err != nil {
			fmt.Fprintln(logFile, err)
			return
		}
		a.out.add(closed)
	}()
	return started, nil
}

func (a *App) add(r Record) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.file(r)
}
