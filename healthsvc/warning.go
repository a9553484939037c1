package healthsvc

import "strings"

// Warning reports that a feature of a shim does not work, usually because of its configuration or permissions.
type Warning struct {
	// Cause identifies the kind of problem. Programs should match this field, and not the texts.
	Cause Cause
	// Detail tells an operator what does not work, and why.
	Detail string
	// Remedy tells an operator how to fix it.
	Remedy string
}

// Cause identifies the kind of a [Warning]. Newer shims may report further causes.
type Cause string

// These are the causes that a shim reports.
const (
	// CauseNoTLS means that etcd uses TLS and the shim does not, so etcd's clients cannot use the shim.
	CauseNoTLS Cause = "no_tls"
	// CauseNoLogin means that etcd requires authentication, and the shim has no valid credentials.
	CauseNoLogin Cause = "no_login"
	// CauseCertificateUser means that the common name of the shim's client certificate is not an etcd user.
	CauseCertificateUser Cause = "certificate_user"
	// CauseCertificateExpiry means that a certificate or CA in use has expired, or will soon. A gateway reports it too.
	CauseCertificateExpiry Cause = "certificate_expiry"
	// CauseCertificateFile means that the file of a certificate, key, CA or CRL has become unusable, so that its last good
	// content stays in use. A gateway reports it too.
	CauseCertificateFile Cause = "certificate_file"
	// CauseLateWrites means that the shim cannot see or reset the member's peer connections. It therefore cannot drop
	// late writes, which arrive after a partition has healed and after their callers saw them fail.
	CauseLateWrites Cause = "late_writes"
	// CauseLateWritesOff means that the shim does not drop late writes, because that is turned off or the shim is
	// embedded in etcd.
	CauseLateWritesOff Cause = "late_writes_off"
	// CauseNoMetrics means that the shim cannot read etcd's metrics, so the disk latency is unknown.
	CauseNoMetrics Cause = "no_metrics"
	// CauseLeaderTransfer means that the shim is configured to replace a slow leader, but cannot do so.
	CauseLeaderTransfer Cause = "leader_transfer"
)

func (w Warning) header() string {
	return printable(string(w.Cause)) + "|" + printable(strings.ReplaceAll(w.Detail, "|", "/")) + "|" + printable(w.Remedy)
}

func parseWarning(header string) Warning {
	cause, rest, _ := strings.Cut(header, "|")
	detail, remedy, _ := strings.Cut(rest, "|")
	return Warning{Cause: Cause(cause), Detail: detail, Remedy: remedy}
}
