//go:build !unix

package connlimit

import "math"

// Descriptors returns a large number, since this system has no limit on open files that matters.
func Descriptors() int { return math.MaxInt32 }
