package twin

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// allowedDifference is a way in which a client can tell quorumwise from a member of a healthy cluster.
type allowedDifference struct {
	name string
	// page is a file in docs, and line the words in which that admits the difference.
	page, line string
	// explanation replaces them for a difference that no user has to act on, or that takes an unusual client.
	explanation string
	// applies takes two observations that differ, or of which ours is late.
	applies func(pair) bool
	effect  effect
}

// effect says how the comparison goes on after an allowed difference.
type effect int

const (
	withNextPair effect = iota
	// withOurNext is for a response that only we send.
	withOurNext
	// notAtAll is for a difference after which the two clusters or their clients are no longer in the same state.
	notAtAll
)

// allowedDifferences is the only table of them. The time for the hop and for one check is not among them, see [pair.delay].
//
// The gateway also differs from a member in these ways, which the twin test does not compare:
//
//   - Small watch responses are joined, up to 2 KiB, for a gRPC client that has fallen behind or has just failed over.
//   - A rejected watch has the ID -1, where etcd up to 3.4.21 and 3.5.5 says 0.
//   - A half-closed gRPC watch stream that has no watch left is not ended by the loss of a leader or of one member.
var allowedDifferences = []allowedDifference{
	{
		name: "the gateway refuses to hash one of several members",
		page: "gateway.md", line: "`Defragment`, `Hash` and `HashKV` fail if the cluster has several members",
		applies: func(p pair) bool {
			isJob := p.entry != viaLibrary && p.members > 1 && p.isAbout(pb.Maintenance_HashKV_FullMethodName)
			return isJob && strings.Contains(p.ours.text, "only one of several members")
		},
	},
	{
		name: "the lock RPCs take more round trips",
		page: "calls.md", line: "A call usually takes as many round trips as with etcd, or one more. At worst it takes three more.",
		applies: func(p pair) bool { return p.isLockRPC() && p.isLateByAtMost(2) },
	},
	{
		name: "a lock RPC has the code of a token error",
		page: "calls.md", line: "A timeout or a token error has the same code as for a `Put`.",
		applies: func(p pair) bool {
			return p.isLockRPC() && p.direct.text == p.ours.text && isAboutToken(p.ours.text) && p.isInTime(p.members+1)
		},
	},
	{
		name: "a repeated Lock or Campaign writes its key again", effect: notAtAll,
		page: "calls.md", line: "A repeated call writes the key again",
		applies: func(p pair) bool { return p.ours.isRepetition && p.direct.code == p.ours.code },
	},
	{
		name: "an abandoned Lock or Campaign leaves the queue", effect: notAtAll,
		page: "calls.md", line: "With passwords, etcd leaves the key of an abandoned call",
		applies: func(p pair) bool {
			return p.ours.subject == lockQueue && p.tokens != noPasswords && p.ours.text == emptyQueue
		},
	},
	{
		name: "an unknown token is tried at each member",
		explanation: "The gateway looks for a member that still knows the token, as the library does for KeepAliveOnce. " +
			"So the rejection can take a round trip per member.",
		applies: func(p pair) bool {
			p.ours.took -= time.Duration(p.members) * hop // A watch stream pauses between its attempts.
			return isAboutToken(p.ours.text) && p.isLateByAtMost(p.members)
		},
	},
	{
		name: "those attempts exceed a short deadline", effect: notAtAll,
		explanation: "A call whose deadline has no room for a round trip per member times out instead of being rejected.",
		applies: func(p pair) bool {
			isShort := p.ours.took <= time.Duration(p.members+1)*p.roundTrip()
			return isAboutToken(p.direct.text) && p.ours.code == codes.DeadlineExceeded && isShort
		},
	},
	{
		name: "the library ends a raw watch stream whose token is rejected", effect: notAtAll,
		explanation: "A stream from etcdserverpb.NewWatchClient fails as unavailable if a new watch is rejected for its " +
			"token. That makes clientv3's Watcher log in and resume, but a raw stream has to do so itself.",
		applies: func(p pair) bool {
			isOfWatch := p.ours.subject == watchCreation || p.ours.subject == streamEnd
			return p.entry == viaLibrary && isOfWatch && p.ours.code == codes.Unavailable && isAboutToken(p.ours.text)
		},
	},
	{
		name: "a new stream of the library meets a member that lacks its login", effect: notAtAll,
		explanation: "A member that has not applied a login yet rejects a renewal that is opened directly after it.",
		applies: func(p pair) bool {
			return p.entry == viaLibrary && p.isAbout(pb.Lease_LeaseKeepAlive_FullMethodName) && isAboutToken(p.ours.text)
		},
	},
	{
		name: "a progress request that etcd drops gets a late reply", effect: withOurNext,
		explanation: "etcd ignores a progress request while a watch starts in the future, or has been compacted and not " +
			"cancelled. The gateway can answer it later.",
		applies: func(p pair) bool { return p.ours.mayBeLateReply },
	},
	{
		name:        "a progress request gets a second reply",
		explanation: "A reply does not name its request, so the client also gets the reply to one of ours that was in flight.",
		applies:     func(p pair) bool { return p.isAbout(notification) && p.ours.text == p.direct.text+twice },
	},
	{
		name: "a response without keys has an older revision",
		explanation: "A response without keys, such as a lease renewal or the cancellation of a watch, can come from a " +
			"follower. Its header can then have an older revision than the client's last write.",
		applies: func(p pair) bool { return p.needsNoQuorum() && p.hasOnlyAnOlderRevision() && p.isInTime(0) },
	},
	{
		name: "history comes in smaller messages",
		explanation: "The gateway splits history, and etcd sends it to a new watch only every 0.1 s. So a client that takes " +
			"only one response per watch needs that long for each part.",
		applies: func(p pair) bool {
			partSize := map[wire.API]int{wire.GRPC: 64 << 10, wire.JSON: 1 << 20}[p.habits.API]
			p.ours.took -= time.Duration(2*p.ours.size/partSize) * (catchUpPeriod + p.rtt) // A part can be half empty.
			return p.isAbout(replayedEvent) && p.habits.Usage.Watches == wire.StreamPerResponse && p.isLateByAtMost(0)
		},
	},
	{
		name: "watches that are requested together wait for a probe",
		explanation: "If the gateway has sent the first request of a new stream before it has read the others, those wait " +
			"for its response, and then for the probe which shows that the peer is no grpc-proxy.",
		applies: func(p pair) bool { return p.entry != viaLibrary && p.ours.isSecondOfMany && p.isLateByAtMost(1) },
	},
	{
		name: "a JSON stream does not act under the member's certificate",
		page: "gateway.md", line: "With passwords, a JSON stream always needs a token. A member with TLS can accept such a stream without one",
		applies: func(p pair) bool {
			isAnonymous := p.habits.API == wire.JSON && p.tls != noTLS && p.ours.lacksToken
			return isAnonymous && p.isAbout(pb.Maintenance_Snapshot_FullMethodName) && p.ours.text == rpctypes.ErrUserEmpty.Error()
		},
	},
	{
		name:        "a relayed request waits for a check and a connection",
		explanation: "A relayed request can wait for a new connection, and up to 0.25 s for a check of the members.",
		applies: func(p pair) bool {
			p.ours.took -= 250 * time.Millisecond
			return p.habits.API == wire.JSON && p.mayBeRelayed() && p.isLateByAtMost(3+p.members)
		},
	},
	{
		name:        "a JSON request waits for a connection",
		explanation: "The first JSON request, and the first after a minute without any, waits for a new connection to a member.",
		applies: func(p pair) bool {
			return p.habits.API == wire.JSON && p.ours.followsRest && p.isLateByAtMost(3+p.members)
		},
	},
}

func (p pair) isAbout(subjects ...subject) bool {
	return p.direct.subject == p.ours.subject && slices.Contains(subjects, p.ours.subject)
}

func (p pair) isLockRPC() bool {
	return p.isAbout(v3lockpb.Lock_Lock_FullMethodName, v3lockpb.Lock_Unlock_FullMethodName,
		v3electionpb.Election_Campaign_FullMethodName, v3electionpb.Election_Resign_FullMethodName)
}

// mayBeRelayed reports whether the gateway can leave a JSON request to a member. Without a token, a member with TLS may
// make the call under the name in its own certificate.
func (p pair) mayBeRelayed() bool {
	return p.isAbout(page, pb.Maintenance_HashKV_FullMethodName) || p.ours.lacksToken && p.tls != noTLS
}

// needsNoQuorum reports whether the response is one that a member can make before it has applied the latest write.
// A new watch is such a response only if its start does not depend on it.
func (p pair) needsNoQuorum() bool {
	isCancellation := p.isAbout(notification, watchCreation) && strings.Contains(p.ours.text, "canceled:true")
	return isCancellation || p.ours.hasStartRevision || p.isAbout(pb.Lease_LeaseKeepAlive_FullMethodName, pb.Lease_LeaseTimeToLive_FullMethodName,
		pb.Maintenance_Status_FullMethodName, pb.Maintenance_HashKV_FullMethodName)
}

var headerRevision = regexp.MustCompile(`member_id:1 revision:(\d+)`)

func (p pair) hasOnlyAnOlderRevision() bool {
	take := func(o *observation) (revision int) {
		if found := headerRevision.FindStringSubmatch(o.text); found != nil {
			revision, _ = strconv.Atoi(found[1])
		}
		o.text = headerRevision.ReplaceAllString(o.text, "")
		return revision
	}
	return take(&p.ours) < take(&p.direct) && p.isEqual()
}

// isInTime allows for so many further round trips.
func (p pair) isInTime(roundTrips int) bool {
	return p.delay() <= p.roundTrip()*time.Duration(roundTrips)
}

func (p pair) isLateByAtMost(roundTrips int) bool { return p.isEqual() && p.isInTime(roundTrips) }
