package bench

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// buildAgainst builds one file of this package with the client library of a checkout, which it does not modify.
func buildAgainst(ctx context.Context, checkout, source, mainFunc, parent string) (program string, err error) {
	dir, err := os.MkdirTemp(parent, "build-")
	if err != nil {
		return "", err
	}
	program = filepath.Join(dir, "program")
	source = strings.Replace(source, "package bench", "package main", 1) + "\nfunc main() { " + mainFunc + "() }\n"
	if err := os.WriteFile(program+".go", []byte(source), 0o644); err != nil {
		return "", err
	}
	build := exec.CommandContext(ctx, "go", "build", "-C", checkout, "-o", program, program+".go")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s must be a checkout of quorumwise: %w: %s", checkout, err, out)
	}
	return program, nil
}

//go:embed turn.go
var turnSource string

// buildTurnPrograms builds [turnsMain] against the working directory and against the baseline. This program cannot
// stand in for the first, because the etcd server in it changes the heap and so the pace of the garbage collector.
func buildTurnPrograms(ctx context.Context, c Config) (programs []string, err error) {
	here, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	for _, checkout := range []string{here, c.Baseline} {
		program, err := buildAgainst(ctx, checkout, turnSource, "turnsMain", c.Dir)
		if err != nil {
			return nil, fmt.Errorf("--baseline: %w", err)
		}
		programs = append(programs, program)
	}
	return programs, nil
}

// turnProcess runs [turnsMain].
type turnProcess struct {
	cmd      *exec.Cmd
	requests io.WriteCloser
	replies  *bufio.Reader
}

func startTurnProcess(program string, endpoints []string) (*turnProcess, error) {
	cmd := exec.Command(program, endpoints...)
	cmd.Stderr = os.Stderr
	requests, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	replies, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &turnProcess{cmd, requests, bufio.NewReader(replies)}, cmd.Start()
}

func (p *turnProcess) stop() {
	p.requests.Close()
	p.cmd.Wait()
}

func (p *turnProcess) turns(call callKind) turnTaker {
	return func(length time.Duration, concurrent int) (got pace, err error) {
		if _, err = fmt.Fprintf(p.requests, turnRequest, call, length, concurrent); err == nil {
			_, err = fmt.Fscanf(p.replies, turnReply, &got.rate, &got.p99)
		}
		return got, err
	}
}

func (a speedApp) comparePrograms() error {
	subject, err := startTurnProcess(a.Programs[0], a.Endpoints)
	if err != nil {
		return err
	}
	defer subject.stop()
	baseline, err := startTurnProcess(a.Programs[1], a.Endpoints)
	if err != nil {
		return err
	}
	defer baseline.stop()
	for _, call := range a.Calls {
		cells, err := a.compareCalls(subject.turns(call), baseline.turns(call))
		if err != nil {
			return fmt.Errorf("%s: %w", call, err)
		}
		a.printRow(call, cells)
	}
	return nil
}
