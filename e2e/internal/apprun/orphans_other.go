//go:build !linux

package apprun

// AdoptOrphans does nothing: only on Linux are descendants found after they have left their process group.
func AdoptOrphans() (kill func()) { return func() {} }
