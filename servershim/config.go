package servershim

import (
	"crypto/tls"
	"log/slog"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/healthsvc"
)

// Config is what [Serve] needs. Fields are named after the command's flags, which errors name.
type Config struct {
	EtcdEndpoint string // client URL of the member beside us
	Client       TLS    // towards etcd; files as etcdctl's --cacert, --cert, --key
	User         string // of etcd's authentication; it needs no role, except root for Handover and MoveSlowLeader
	Password     string

	// Listen is a host:port, which further ones may follow after commas. If one of those is taken,
	// Serve only logs a warning. One that is written as http://host:port serves plain text whatever
	// Server says, and accepts no drain.
	Listen string

	Server        TLS    // towards clients; files as etcd's --trusted-ca-file, --cert-file, --key-file
	MetricsListen string // host:port; empty: no metrics

	ElectionTimeout time.Duration // that of the cluster
	DropLateWrites  bool          // reset connections to members that are cut off from ours; Linux with CAP_NET_ADMIN
	DrainTime       time.Duration // how long to go on, draining, after the end of the context, while the member answers
	Logger          *slog.Logger  // default: slog.Default()

	// DialTimeout limits one attempt to connect to the member. The default is 1 s.
	DialTimeout time.Duration
	// EtcdMetricsURL is where the member serves its metrics, as in etcd's --listen-metrics-urls.
	// The default is EtcdEndpoint.
	EtcdMetricsURL string
	// MoveSlowLeader transfers the leadership away from this member when its disk is persistently
	// slower than that of a healthy voter.
	MoveSlowLeader bool
	// PeerShims is a comma-separated list of the other members' shims, for Handover and MoveSlowLeader. By
	// default they are sought on the hosts of the members' client URLs, at port 2378 and that of Listen.
	PeerShims string

	// ServerRestrictions optionally limits TLS clients by version, cipher suite or VerifyConnection.
	// The certificate and the CAs always come from Server.
	ServerRestrictions *tls.Config
	// AllowDrain says which clients may drain the member.
	AllowDrain healthsvc.DrainPolicy
	// MaxConnections limits the connections that may watch the shim. The default and maximum is
	// 10,000, or fewer if the file descriptor limit requires it.
	MaxConnections int

	// Interval is a fixed time between two quorum checks (--proof-interval). By default it is
	// 100 ms, and longer where the members are far apart.
	Interval time.Duration
	// WindowFloor is the least time for which a quorum check stays valid (--window). The default
	// is 250 ms.
	WindowFloor time.Duration

	// Registerer receives the metrics of a shim made by inproc.Attach. [Serve] ignores it, and
	// serves its metrics at MetricsListen.
	Registerer prometheus.Registerer

	// Handover transfers the leadership away from this member when the context ends, so that no write is
	// dropped when etcd stops afterwards. It takes at most 2.5 s, and at most half of a non-zero DrainTime.
	Handover bool
	// HandoverSignal, unless it is nil, limits Handover to a stop before which the process has received
	// this signal. Use it if the shim can also stop while etcd keeps running.
	HandoverSignal os.Signal
}
