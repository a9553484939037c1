package command

import (
	"errors"
	"fmt"

	"github.com/quorumwise/quorumwise/servershim"
)

// handoverMode is the value of --handover. It says at which stops of the shim etcd stops too.
type handoverMode string

const (
	handoverNever     handoverMode = "never"
	handoverAlways    handoverMode = "always"    // For a sidecar, which stops with etcd's pod.
	handoverAnnounced handoverMode = "announced" // For a service manager, which can also stop the shim alone.
)

func (mode handoverMode) applyTo(c *servershim.Config) error {
	switch mode {
	case handoverNever:
	case handoverAlways:
		c.Handover = true
	case handoverAnnounced:
		if handoverSignal == nil {
			return errors.New("--handover announced: this system has no SIGUSR1: want never or always")
		}
		c.Handover, c.HandoverSignal = true, handoverSignal
	default:
		return fmt.Errorf("--handover %s: want never, always or announced", mode)
	}
	return nil
}
