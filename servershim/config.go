package servershim

import (
	"crypto/tls"
	"net/http"
	"os"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

// Config configures [Serve]. Set at least EtcdEndpoint and Listen. Errors and logs refer to a field by the
// corresponding flag of "quorumshim serve", such as --etcd-endpoint for EtcdEndpoint.
type Config struct {
	// Options has the settings that an embedded shim has too. A keyed literal can name its fields directly.
	Options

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
	// ClientCRLFile names a certificate revocation list in DER or PEM, like etcd's --client-crl-file. It needs the field CA
	// of Server, and is read again like that file. By default, no certificate counts as revoked.
	ClientCRLFile string
	// MetricsListen is the host:port on which to serve /metrics over HTTP. By default, metrics are not served.
	MetricsListen string

	// DropLateWrites resets the member's TCP connections to partitioned peers. Otherwise, a write that is buffered in
	// such a connection can be applied when the network heals, long after its caller saw it fail. This needs Linux,
	// CAP_NET_ADMIN and etcd's network namespace. It is off by default, unlike the command's flag.
	DropLateWrites bool
	// DrainTime is how long Serve keeps running after its context is done, to tell clients to move away. Serve returns
	// earlier if the member does not respond, or if a client is already draining it. The default is zero, unlike that
	// of the command's flag, which is 5 s.
	DrainTime time.Duration

	// DialTimeout limits one attempt to connect to the member. The default is 1 s.
	DialTimeout time.Duration
	// EtcdMetricsURL is where the member serves its metrics, as in etcd's --listen-metrics-urls.
	// The default is EtcdEndpoint.
	EtcdMetricsURL string

	// ServerRestrictions optionally limits TLS clients by version, cipher suite or VerifyConnection.
	// The certificate and the CAs always come from Server.
	ServerRestrictions *tls.Config
	// MaxConnections limits the connections that may watch the shim. The default and maximum is
	// 10,000, or fewer if the file descriptor limit requires it.
	MaxConnections int

	// HandoverSignal, if set, makes Handover take effect only if the process has received this signal before the
	// context is done. Use it if the shim can also stop while etcd keeps running. Serve calls signal.Notify for it.
	HandoverSignal os.Signal

	// Pprof, if set, serves the paths under /debug/pprof/ at MetricsListen, which is then required (--enable-pprof).
	Pprof http.Handler
}
