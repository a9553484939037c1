package healthsvc

import "strings"

// Warning describes something that a shim cannot do as it is deployed.
type Warning struct {
	Cause  Cause
	Detail string // what does not work, and why
	Remedy string // what the operator can do
}

// Cause identifies the kind of a [Warning]. Newer shims may report further causes.
type Cause string

// The causes that a shim reports.
const (
	CauseNoTLS           Cause = "no_tls"           // etcd uses TLS and the shim does not
	CauseNoLogin         Cause = "no_login"         // etcd requires a login, and the shim has none that works
	CauseCertificateUser Cause = "certificate_user" // the CN of the shim's client certificate is no etcd user
	CauseLateWrites      Cause = "late_writes"      // the shim should drop late writes and cannot
	CauseLateWritesOff   Cause = "late_writes_off"  // the shim is not configured to drop late writes
	CauseNoMetrics       Cause = "no_metrics"       // the shim cannot read etcd's metrics
	CauseLeaderTransfer  Cause = "leader_transfer"  // the shim should replace a slow leader and could not
)

func (w Warning) header() string {
	return printable(string(w.Cause)) + "|" + printable(strings.ReplaceAll(w.Detail, "|", "/")) + "|" + printable(w.Remedy)
}

func parseWarning(header string) Warning {
	cause, rest, _ := strings.Cut(header, "|")
	detail, remedy, _ := strings.Cut(rest, "|")
	return Warning{Cause: Cause(cause), Detail: detail, Remedy: remedy}
}
