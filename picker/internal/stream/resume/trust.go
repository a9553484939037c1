package resume

import (
	"slices"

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

// proxyProbe is an invalid create request, for an empty range, that tells a member from a grpc-proxy. A member rejects it
// with its member ID in the header, and the proxy without one. The version cannot tell them apart, because the proxy
// forwards Status although it does not support progress requests. The stream sends a proxy no progress request, see
// [peer.isTrusted].
var proxyProbe = &pb.WatchCreateRequest{Key: []byte{1}, RangeEnd: []byte{1}}

// peer is what is known about the other end of a stream.
type peer struct {
	probed   bool // The probe has been queued.
	isEtcd   bool // A creation response has had a member ID, possibly through a grpc-proxy.
	isMember bool // The probe has shown that no grpc-proxy is in between.
	reliable bool // The member's version has reliable progress replies, see HasReliableProgress.
}

// isTrusted reports whether the peer supports progress requests, and its replies never overtake events.
func (p peer) isTrusted() bool { return p.isMember && p.reliable }

// OnReliableVersion tells the stream that its member [HasReliableProgress]. Progress requests begin once the probe has also
// shown that no grpc-proxy is in between.
func (st *Stream) OnReliableVersion() {
	st.peer.reliable = true
	st.probe()
	st.requestFirstProgress()
}

// probe queues the proxyProbe ahead of all other create requests. It does so only once per stream.
func (st *Stream) probe() {
	if st.peer.probed {
		return
	}
	st.peer.probed = true
	w := &watch{request: proxyProbe, clientID: noWatch}
	st.subs[w] = &subscription{watch: w, serverID: noWatch}
	st.unsent = slices.Insert(st.unsent, 0, st.subs[w])
}

func (st *Stream) onProxyProbe(r *pb.WatchResponse) {
	st.peer.isMember = r.GetCanceled() && r.GetHeader().GetMemberId() != 0
	st.requestFirstProgress()
}
