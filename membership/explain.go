package membership

import (
	"cmp"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// causes are what stands in errors of gRPC and TLS, and what it means to an operator. gRPC passes on the cause of a failed
// connection as text only, and no other file matches those texts.
var causes = []struct{ text, means string }{
	{"certificate has expired or is not yet valid", "the server's certificate has expired, or the clock is wrong"},
	{"signed by unknown authority", unknownCA},
	{"certificate is valid for", "the server's certificate is for another name: add the name to it, or dial one that it has"},
	{"cannot validate certificate for", "the server's certificate is for another name: add the address to it, or dial a name that it has"},
	{"not valid for any names", "the server's certificate is for another name: add the name to it, or dial one that it has"},
	{"tls: expired certificate", "the server refuses our client certificate: it has expired"},
	{"tls: unknown certificate authority", "the server refuses our client certificate: it does not know the CA"},
	{"tls: certificate required", "the server wants a client certificate: give one with --cert and --key, or in Go with Certificates"},
	{"tls: bad certificate", "the server refuses our client certificate, or wants one: check --cert and --key, or in Go Certificates"},
	{"first record does not look like a TLS handshake", speaksPlainText},
	{"authentication handshake failed: EOF", closesTLS},
	{"connection refused", nothingListens},
	{"actively refused", nothingListens}, // on Windows
	{"no such host", "the host name does not resolve"},
	{"missing selected ALPN property", notEtcd},
	{"tls: no application protocol", notEtcd},
	{"code = Unimplemented", notEtcd},
	{"looked like an HTTP/1.1 header", notEtcd},
	{unexpectedStatus + ": 502", proxyWithoutMember},
	{unexpectedStatus + ": 503", proxyWithoutMember},
	{unexpectedStatus + ": 504", proxyWithoutMember},
	{unexpectedStatus, notEtcd},
	{"failed to unmarshal", notEtcd},
}

// unexpectedStatus is how gRPC begins to describe an HTTP response that has no gRPC status.
const unexpectedStatus = "unexpected HTTP status code received from server"

const proxyWithoutMember = "a proxy answers, but its member does not"

// These explanations also set a field of [Diagnosis].
const (
	nothingListens  = "nothing listens there"
	unknownCA       = "the server's certificate is signed by a CA that we do not trust: give that CA with --cacert, or in Go with RootCAs"
	speaksPlainText = "the server speaks plain text, not TLS: start it with --cert-file and --key-file, or use http"
	notEtcd         = "what answers there is not etcd: give the address of its client URL"
)

// [Explain] returns these texts for errors that do not show their cause.
const (
	// NoAnswer describes a call that timed out or was cancelled.
	NoAnswer = "no answer in time"
	// Broken describes a connection reset or a broken pipe. A rejected client certificate looks like this if the
	// server's TLS alert is lost.
	Broken = "the connection breaks: if the server wants a client certificate, give one that it accepts"
)

// These texts are added to the reason of a member whose quorum checks time out.
const (
	// AnswersPings describes a member that runs and can be reached. A partition and a hanging disk both look like this.
	AnswersPings = "it answers pings, but shows no quorum"
	// IgnoresPings describes a member that is down, frozen or out of reach.
	IgnoresPings = "it does not answer pings either"
)

// A server with the other scheme closes new connections, and so does a proxy whose member has stopped.
const (
	closesTLS       = "the server closes TLS connections: if it speaks plain text, use http"
	closesPlainText = "the server closes plain-text connections: if it speaks TLS, use https"
)

// unanswered and broken are what stands in the errors of those two kinds.
var (
	unanswered = []string{
		"use of closed network connection", // gRPC closes it when it has waited long enough.
		"context deadline exceeded", "code = DeadlineExceeded", "code = Canceled", "i/o timeout", "keepalive ping failed",
	}
	broken = []string{"broken pipe", "connection reset by peer"}
)

type failureKind int

const (
	noFailure    failureKind = iota
	namedFailure             // The error tells its cause.
	timedOut
	connectionBroke
)

// Failure classifies the error of a call to a member as a timeout, a broken connection or a specific cause. Failures
// can be compared with ==. The zero value means no error.
type Failure struct {
	kind  failureKind
	cause string // Of a namedFailure. For a broken connection, it replaces the usual text.
}

// Diagnosis says why a connection or call has failed, for code that acts on that. Several fields can be set.
type Diagnosis struct {
	// Failure is what to tell an operator.
	Failure Failure
	// NeverConnected means that dialing or the TLS handshake has failed, so that no request was sent.
	NeverConnected bool
	// HandshakeFailed means that the TLS handshake has failed, for whatever reason.
	HandshakeFailed bool
	// RejectedByTLS means that one side has rejected the other's certificate or TLS settings, which no restart explains.
	RejectedByTLS bool
	// These name one cause each: the port is closed, the server has a certificate of an unknown CA, has no TLS, or is not etcd.
	NothingListens, UnknownCA, SpeaksPlainText, NotEtcd bool
}

// Diagnose classifies an error, which may be nil.
func Diagnose(err error) Diagnosis {
	if err == nil {
		return Diagnosis{}
	}
	text, cause := err.Error(), causeOf(err)
	occurs := func(part string) bool { return strings.Contains(text, part) }
	d := Diagnosis{
		HandshakeFailed: occurs("transport: authentication handshake failed"), RejectedByTLS: occurs("tls: ") || occurs("x509: "),
		NothingListens: cause == nothingListens, UnknownCA: cause == unknownCA, SpeaksPlainText: cause == speaksPlainText, NotEtcd: cause == notEtcd,
	}
	// The beginning of the message counts, because the error of a connection that broke later can quote such a failure.
	message := strings.TrimPrefix(status.Convert(err).Message(), "last ")
	isConnectionError := status.Code(err) == codes.Unavailable && strings.HasPrefix(message, "connection error: ")
	d.NeverConnected = isConnectionError && (d.HandshakeFailed || occurs("transport: Error while dialing"))
	switch {
	case cause != "":
		d.Failure = Failure{kind: namedFailure, cause: cause}
	case slices.ContainsFunc(unanswered, occurs):
		d.Failure = Failure{kind: timedOut}
	case occurs("error reading server preface"):
		d.Failure = Failure{kind: namedFailure, cause: closesPlainText}
	case slices.ContainsFunc(broken, occurs):
		d.Failure = Failure{kind: connectionBroke}
	default:
		d.Failure = Failure{kind: namedFailure, cause: rpctypes.ErrorDesc(err)}
	}
	return d
}

// FailureOf returns [Diagnosis.Failure] for an error, which may be nil.
func FailureOf(err error) Failure { return Diagnose(err).Failure }

// TimedOut reports whether the call timed out or was cancelled before the member answered.
func (f Failure) TimedOut() bool { return f.kind == timedOut }

// HasCause reports whether the call failed in any other way than by a timeout. A broken connection counts too.
func (f Failure) HasCause() bool { return f.kind != noFailure && f.kind != timedOut }

// After chooses which of two consecutive failures to report. It returns earlier if that is a failure and f is a broken
// connection, and otherwise f. A rejected client certificate often shows only as a connection reset, which should not
// hide the TLS alert of an earlier attempt.
func (f Failure) After(earlier Failure) Failure {
	if f.kind == connectionBroke && earlier.kind != noFailure {
		return earlier
	}
	return f
}

// AfterSuccess returns the failure as it should be reported for a member that has answered us before. It leaves out the
// guesses that the scheme or the client certificate is wrong, because a member that stops causes the same errors. A cause
// that the error itself names, such as an expired certificate, stays.
func (f Failure) AfterSuccess() Failure {
	switch {
	case f.kind == connectionBroke:
		f.cause = "the connection breaks"
	case f.cause == closesTLS, f.cause == closesPlainText:
		f.cause = "the member, or a proxy on the way, closes new connections"
	}
	return f
}

// String returns the same text as [Explain].
func (f Failure) String() string {
	switch f.kind {
	case timedOut:
		return NoAnswer
	case connectionBroke:
		return cmp.Or(f.cause, Broken)
	}
	return f.cause
}

// Explain describes the error of a call to a member for an operator, often with a remedy. A cause that it recognizes
// always gives the same text, and any other error gives its own message. It returns "" if err is nil.
func Explain(err error) string { return FailureOf(err).String() }

// causeOf returns "" unless the error names a cause that we know.
func causeOf(err error) string {
	switch {
	case is(err, rpctypes.ErrGRPCNoLeader):
		return "the member knows no leader"
	case is(err, rpctypes.ErrGRPCNotSupportedForLearner):
		return "the member is a learner"
	case is(err, rpctypes.ErrGRPCAuthFailed):
		return "wrong user or password"
	case is(err, rpctypes.ErrGRPCPermissionDenied): // reads pass with it, so this was a move of the leadership
		return "permission denied: log in as a user with the role root"
	case refused(err):
		return "etcd requires a login for this call: set a user, which needs no role"
	}
	text := err.Error()
	for _, c := range causes {
		if strings.Contains(text, c.text) {
			return c.means
		}
	}
	return ""
}
