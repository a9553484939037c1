package healthsvc

import "slices"

// origin is where streams come from: one connection, or all connections of one host.
type origin struct{ host, connection string }

type originService struct {
	origin  origin
	service string
}

// watchCounts counts the open Watch streams. It has no entries of zero.
type watchCounts map[originService]int

func (w watchCounts) add(c caller, service string, delta int) {
	for _, o := range []origin{{host: c.host}, {connection: c.address}} {
		key := originService{o, service}
		if w[key] += delta; w[key] == 0 {
			delete(w, key)
		}
	}
}

// isMonitor reports whether o watches every service that is always listed.
func (w watchCounts) isMonitor(o origin) bool {
	return !slices.ContainsFunc(services, func(service string) bool { return w[originService{o, service}] == 0 })
}

// drainWatch is one Watch stream of [Drain].
type drainWatch struct {
	caller      caller
	whileListed bool // It began while List included Drain.
}

// holds reports whether the stream drains the member. That of a monitor, which watches whatever is
// listed, does not: otherwise a drain would never end.
//
// A monitor comes to watch [Drain] when a drain has it listed. Its stream is authorized and logged like any other. A stream
// with headerHoldDrain always holds the drain. Another one that began during a drain holds it unless its host watches all
// seven other services, and one that began at any other time unless its own connection does.
func (d *drainWatch) holds(watches watchCounts) bool {
	switch {
	case d.caller.declaresDrain:
		return true
	case d.whileListed:
		// A monitor may use one connection for each service.
		return !watches.isMonitor(origin{host: d.caller.host})
	default:
		// A monitor reopens its streams after a restart. Others on its host can still start a drain.
		return !watches.isMonitor(origin{connection: d.caller.address})
	}
}
