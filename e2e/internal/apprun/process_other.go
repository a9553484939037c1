//go:build !unix

package apprun

import (
	"errors"
	"fmt"
	"os/exec"
	"time"
)

var errNeedsUnix = fmt.Errorf("%w: partition exec needs Unix signals; on Windows, use WSL", errors.ErrUnsupported)

func startInOwnSession(*exec.Cmd) error { return errNeedsUnix }
func (*process) stop(time.Duration)     {}
func (*process) pause(bool) error       { return errNeedsUnix }
