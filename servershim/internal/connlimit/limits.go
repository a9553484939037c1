package connlimit

import (
	"cmp"
	"fmt"
)

const (
	maxConnections = 10_000 // the number of listeners that package healthsvc accepts
	maxGuests      = 512
	// ownDescriptors are kept for the member, other shims, metrics, certificate files and the runtime.
	ownDescriptors = 48
	minDescriptors = 64
)

// Limits says how many connections may be open.
type Limits struct {
	Connections int // that may stay
	Guests      int // beyond those
}

// Fit returns limits that fit the given number of file descriptors. If wanted is zero, they allow
// as many connections as possible.
func Fit(wanted, descriptors int) (Limits, error) {
	if wanted < 0 || wanted > maxConnections {
		return Limits{}, fmt.Errorf("want 1 to %d, or 0 for as many as fit", maxConnections)
	}
	if descriptors < minDescriptors {
		return Limits{}, fmt.Errorf("the limit of %d file descriptors is too low: raise it to at least %d (ulimit -n, LimitNOFILE)", descriptors, minDescriptors)
	}
	guests := min(descriptors/8, maxGuests)
	fitting := min(descriptors-ownDescriptors-guests, maxConnections)
	if wanted > fitting {
		return Limits{}, fmt.Errorf("only %d fit the limit of %d file descriptors: ask for fewer, or raise it (ulimit -n, LimitNOFILE)", fitting, descriptors)
	}
	return Limits{Connections: cmp.Or(wanted, fitting), Guests: guests}, nil
}
