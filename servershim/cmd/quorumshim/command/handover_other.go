//go:build !unix

package command

import "os"

// handoverSignal is nil, because this system has no signal that a program can give a meaning to.
var handoverSignal os.Signal
