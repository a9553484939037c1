package search

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/judge"
)

const (
	// workerVariable tells a copy of the test program that it is a worker.
	workerVariable = "QUORUMWISE_SIMULATION_WORKER"
	// replyPrefix sets replies apart from whatever else a test prints.
	replyPrefix = "attempt: "
)

type request struct {
	Job job
	Dir string
}

// serve is the main function of a worker. It ends with its standard input.
func serve(t *testing.T, play func(*testing.T, job, string) attempt) {
	for requests := json.NewDecoder(os.Stdin); ; {
		var r request
		if err := requests.Decode(&r); err != nil {
			return
		}
		reply, err := json.Marshal(play(t, r.Job, r.Dir))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Printf("\n%s%s\n", replyPrefix, reply)
	}
}

// worker is a copy of the test program, which is started when it is needed.
type worker struct {
	program string // It is empty for this program itself.
	test    string // The name of the test that calls serve.

	cmd      *exec.Cmd
	requests io.WriteCloser
	output   *bufio.Reader
}

func (w *worker) start() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(cmp.Or(w.program, self), "-test.run=^"+w.test+"$")
	// The goroutines of a bubble hand over to each other so often that a second thread only costs time.
	// Most heaps are small, so rarer garbage collections are worth their memory. The limit is for the few large ones.
	cmd.Env = append(os.Environ(), workerVariable+"=1", "GOMAXPROCS=1", "GOGC=400", "GOMEMLIMIT=2GiB", "GORACE=halt_on_error=1")
	if w.requests, err = cmd.StdinPipe(); err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	w.cmd, w.output = cmd, bufio.NewReader(output)
	return nil
}

func (w *worker) stop() {
	if w.cmd != nil {
		w.requests.Close()
		_, _ = io.Copy(io.Discard, w.output)
		_ = w.cmd.Wait() // Whatever went wrong has been reported as a finding.
		w.cmd = nil
	}
}

// play turns the end of the worker into a finding. An error means that no worker can be started.
func (w *worker) play(j job, dir string) (a attempt, err error) {
	if w.cmd == nil {
		if err := w.start(); err != nil {
			return a, fmt.Errorf("start a copy of the test: %w", err)
		}
	}
	_ = json.NewEncoder(w.requests).Encode(request{j, dir}) // If the worker has ended, the read below tells why.
	var printed []byte
	for {
		line, err := w.output.ReadBytes('\n')
		if reply, found := bytes.CutPrefix(line, []byte(replyPrefix)); found && json.Unmarshal(reply, &a) == nil {
			break
		}
		if printed = append(printed, line...); err != nil {
			w.stop()
			a.Findings = []judge.Finding{{Rule: verdict.CrashRule, Text: string(fromFailureOn(printed))}}
			break
		}
	}
	if a.Broke(verdict.LeakRule) {
		w.stop()
	}
	return a, os.WriteFile(filepath.Join(dir, "output.log"), printed, 0o644)
}

// fromFailureOn skips the log lines before the reason of a crash.
func fromFailureOn(printed []byte) []byte {
	for _, reason := range []string{"WARNING: DATA RACE", "simulation: ", "fatal error: ", "panic: "} {
		if i := bytes.Index(printed, []byte(reason)); i >= 0 {
			return printed[i:]
		}
	}
	return printed
}
