package resume

import (
	"github.com/coreos/go-semver/semver"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// HasReliableProgress reports whether the progress replies of an etcd version never overtake
// events. That holds from 3.4.31, 3.5.13 and 3.6.0 on (etcd#17507).
func HasReliableProgress(version string) bool {
	v, err := semver.NewVersion(version)
	if err != nil {
		return false
	}
	first := semver.Version{Major: 3, Minor: 6}
	switch v.Minor {
	case 4:
		first = semver.Version{Major: 3, Minor: 4, Patch: 31}
	case 5:
		first = semver.Version{Major: 3, Minor: 5, Patch: 13}
	}
	return !v.LessThan(first)
}

// proxyProbe asks for an empty range. A member refuses it with its ID in the header, and grpc-proxy
// without one. The proxy forwards Status, but does not support progress requests.
var proxyProbe = &pb.WatchCreateRequest{Key: []byte{1}, RangeEnd: []byte{1}}

// OnReliableVersion tells the session that the member of the current stream [HasReliableProgress].
// Progress requests begin once the stream is shown to end at that member and not at a proxy.
func (s *Session) OnReliableVersion() {
	s.enqueue(&watch{request: proxyProbe, clientID: noWatch})
}

// Probing reports whether the next creation response answers a request of the session's own, which
// is meant to be refused.
func (s *Session) Probing() bool {
	return len(s.stream.queue) > 0 && s.stream.queue[0].request == proxyProbe
}

func (s *Session) onProxyProbe(r *pb.WatchResponse) {
	p := &s.stream.progress
	p.trusted = r.GetCanceled() && r.GetHeader().GetMemberId() != 0
	if !p.trusted {
		return
	}
	p.catchingUp = false // The probe was queued behind the recreated watches.
	s.sendClientProgressRequests()
	if !p.clientsTurn {
		s.sendProgressRequest()
	}
}
