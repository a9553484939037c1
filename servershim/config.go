package servershim

import (
	"crypto/tls"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// Config configures [Serve]. Set at least EtcdEndpoint and Listen. Errors and logs refer to a field by the
// corresponding flag of "quorumshim serve", such as --etcd-endpoint for EtcdEndpoint.
type Config struct {
	// EtcdEndpoint is the client URL or host:port of the member that the shim checks. It is required.
	EtcdEndpoint string
	// Client names the files for TLS connections to etcd, like etcdctl's --cacert, --cert and --key. Without files, the
	// shim uses TLS only if the scheme of EtcdEndpoint asks for it.
	Client TLS
	// User is the etcd user as which the shim logs in. If etcd has authentication enabled, the shim needs one to learn
	// the leader, the members and the alarms. The user needs no role, except root for Handover and MoveSlowLeader. By
	// default, the shim does not log in.
	User string
	// Password is the password of User.
	Password string
	// PasswordSource is asked for the password before each login. If it is set, Password is not used.
	PasswordSource membership.PasswordSource

	// Listen is a comma-separated list of host:port addresses on which to serve the health protocol. Clients look for
	// the shim on port 2378. An empty value means a free port on all interfaces. Serve fails if it cannot listen on the
	// first address, but only logs a warning for the others. An address other than the first may be written as
	// http://host:port. It then serves plain text even if Server is set, and refuses requests to drain.
	Listen string

	// Server names the files with which the shim serves TLS, like etcd's --trusted-ca-file, --cert-file and --key-file.
	// The default is plain text.
	Server TLS
	// MetricsListen is the host:port on which to serve /metrics over HTTP. By default, metrics are not served.
	MetricsListen string

	// ElectionTimeout must match etcd's --election-timeout. The default is 1 s, as in etcd.
	ElectionTimeout time.Duration
	// DropLateWrites resets the member's TCP connections to partitioned peers. Otherwise, a write that is buffered in
	// such a connection can be applied when the network heals, long after its caller saw it fail. This needs Linux,
	// CAP_NET_ADMIN and etcd's network namespace. It is off by default, unlike the command's flag.
	DropLateWrites bool
	// DrainTime is how long Serve keeps running after its context is done, to tell clients to move away. Serve returns
	// earlier if the member does not respond, or if a client is already draining it. The default is zero, unlike that
	// of the command's flag, which is 5 s.
	DrainTime time.Duration
	// Logger receives warnings and each change of the member's health. The default is [slog.Default].
	Logger *slog.Logger

	// DialTimeout limits one attempt to connect to the member. The default is 1 s.
	DialTimeout time.Duration
	// EtcdMetricsURL is where the member serves its metrics, as in etcd's --listen-metrics-urls.
	// The default is EtcdEndpoint.
	EtcdMetricsURL string
	// MoveSlowLeader transfers the leadership away from this member when its disk is persistently slower than that of a
	// healthy voter. It needs shims at the other members, and is off by default.
	MoveSlowLeader bool
	// PeerShims is a comma-separated list of the addresses of the other members' shims, for Handover and
	// MoveSlowLeader. By default, the shim tries the host of each member's client URL at the port of Listen, at port
	// 2378 and at the client port.
	PeerShims string

	// ServerRestrictions optionally limits TLS clients by version, cipher suite or VerifyConnection.
	// The certificate and the CAs always come from Server.
	ServerRestrictions *tls.Config
	// AllowDrain says which clients may drain the member. The default is "local".
	AllowDrain healthsvc.DrainPolicy
	// MaxConnections limits the connections that may watch the shim. The default and maximum is
	// 10,000, or fewer if the file descriptor limit requires it.
	MaxConnections int

	// Handover transfers the leadership away from this member when Serve's context is done, so that no write is dropped
	// when etcd stops afterwards. The attempt takes at most 2.5 s, and at most half of a non-zero DrainTime, towards
	// which it counts. It needs shims at the other members, and is off by default.
	Handover bool
	// HandoverSignal, if set, makes Handover take effect only if the process has received this signal before the
	// context is done. Use it if the shim can also stop while etcd keeps running. Serve calls signal.Notify for it.
	HandoverSignal os.Signal

	// Pprof, if set, serves the paths under /debug/pprof/ at MetricsListen, which is then required (--enable-pprof).
	Pprof http.Handler
}
