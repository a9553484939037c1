// Package report is for the picker, and tells the application what a client knows about the members, and where it
// cannot fail over.
//
// The policy publishes each new snapshot to the client's [Report]. client.Health, client.Ready and the metrics read it
// there. Members that a client does not use are checked rarely, so a read first has them checked if that is necessary.
//
//	report.go        the latest snapshot of one client, and how a read waits for a current one
//	directory.go     how a reader gets from a channel to its report
//	metrics.go       the gauges that are derived from the reports of all clients
//	connections.go   adds to the prober's snapshot what only this client's own connections show:
//	reachability.go  that it cannot connect to a healthy member
//	streamlimit.go   that a connection has no stream left
//	warnings.go      the warnings about how the client was built, and how any warning is logged
package report
