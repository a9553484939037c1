package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// app is the part of a benchmark that makes the calls. It runs in a process of its own, because the members' traffic
// passes through relays in this one: it would delay them, and their CPU time would count as its own.
// Its exported fields reach that process as JSON.
type app interface {
	// role is its name in [Roles].
	role() string
	// run writes its results to the standard output.
	run() error
}

// appMain is the main function of the process of an [app].
func appMain[A app]() {
	slog.SetLogLoggerLevel(slog.LevelError)
	var a A
	err := json.Unmarshal([]byte(os.Args[1]), &a)
	if err == nil {
		err = a.run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runApp copies the output of the app to out until it ends. An app that logs anything has failed.
func (b *testbed) runApp(ctx context.Context, out io.Writer, a app) error {
	arg, err := json.Marshal(a)
	if err != nil {
		return err
	}
	cmd, err := cluster.Role(b.network, "application", a.role(), string(arg))
	if err != nil {
		return err
	}
	cmd.Stdout = out
	p, err := cluster.Spawn(cmd, filepath.Join(b.dir, a.role()+".log"))
	if err != nil {
		return err
	}
	defer p.Kill()
	select {
	case <-p.Done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if text, err := os.ReadFile(p.Log); err != nil || len(text) > 0 || !cmd.ProcessState.Success() {
		return endedEarly(p)
	}
	return nil
}

// resultOf runs an app whose output is one value in JSON.
func resultOf[R any](ctx context.Context, b *testbed, a app) (result R, err error) {
	var out bytes.Buffer
	if err := b.runApp(ctx, &out, a); err != nil {
		return result, err
	}
	err = json.Unmarshal(out.Bytes(), &result)
	return result, err
}
