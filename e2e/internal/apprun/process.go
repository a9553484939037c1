package apprun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// outputDelay is how long output is still read after a command has exited, if its children keep the pipes open.
const outputDelay = 500 * time.Millisecond

// launcher starts the user's commands with the cluster's settings in their environment.
type launcher struct {
	env               []string
	endpointsVariable string
	network           cluster.Network // set if the commands must run in the clients' network namespace
}

// process is a command with all its descendants.
type process struct {
	cmd   *exec.Cmd
	alive context.Context // done when the command itself has exited
	err   error           // how it exited; may be read once alive is done
}

func (l launcher) start(argv []string, stdout, stderr io.Writer) (_ *process, err error) {
	cmd := exec.Command(argv[0], argv[1:]...)
	if l.network != nil {
		if cmd, err = l.network.Command(cluster.ClientHost, argv[0], argv[1:]...); err != nil {
			return nil, err
		}
	}
	p := &process{cmd: cmd}
	cmd.Env = l.env
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = stdout, stderr, outputDelay
	if err := startInOwnSession(cmd); err != nil {
		return nil, fmt.Errorf("start the command: %w", err)
	}
	alive, exited := context.WithCancel(context.Background())
	p.alive = alive
	go func() {
		defer exited()
		if err := cmd.Wait(); !errors.Is(err, exec.ErrWaitDelay) {
			p.err = err
		}
	}()
	return p, nil
}
