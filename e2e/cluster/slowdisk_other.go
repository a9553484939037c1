//go:build !linux

package cluster

import (
	"errors"
	"fmt"
)

var errNoSlowDisks = fmt.Errorf("slow disks need Linux: %w", errors.ErrUnsupported)

func (*Member) spawnOnSlowDisk([]string) (*Process, error) { return nil, errNoSlowDisks }
func execOnSlowDisk(string, []string) error                { return errNoSlowDisks }
