package compat

import (
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Injection hands clientv3 a response for one watch that its receive loop would otherwise not dispatch:
//
//   - With Canceled and a CancelReason, the watch ends with that error. The loop would close its
//     channel without one, because etcd gives a reason only when it refuses a creation.
//   - With Created, the application sees nothing, and clientv3 cancels the watch if it does not know
//     it. The loop would take such a response for the answer to a create request.
//
// The loop decides by the latest fragment of a response, but dispatches the first. So an Injection
// sends three fragments, and sets the flags of the first when the loop has moved on to the second.
// If that ever stops working, the application gets a progress notification with the response's header.
type Injection struct {
	response *pb.WatchResponse
	first    *pb.WatchResponse
	sent     int
}

const injectionFragments = 3

// Inject prepares an injection. The zero Injection has nothing to send.
func Inject(r *pb.WatchResponse) Injection { return Injection{response: r} }

// Next fills the message of one RecvMsg call, or reports false if the injection is over.
func (i *Injection) Next(m *pb.WatchResponse) bool {
	r := i.response
	if r == nil {
		return false
	}
	m.Reset()
	m.Header, m.WatchId = r.GetHeader(), r.GetWatchId()
	i.sent++
	switch m.Fragment = i.sent < injectionFragments; i.sent {
	case 1:
		i.first = m
	case injectionFragments:
		i.first.Created, i.first.Canceled, i.first.CancelReason = r.GetCreated(), r.GetCanceled(), description(r.GetCancelReason())
		*i = Injection{}
	}
	return true
}

// description removes gRPC's prefix from the text of an error, so that clientv3 recognizes etcd's errors.
func description(reason string) string {
	if _, text, found := strings.Cut(reason, " desc = "); found {
		return text
	}
	return reason
}
