package gateway

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"

	"golang.org/x/time/rate"

	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
)

// refusal is a line in the log about a client that has not got past its first bytes.
type refusal struct {
	kind    refusalKind
	details []slog.Attr
}

// refusalKind is the message of a [refusal].
type refusalKind string

const (
	refusedTLS         refusalKind = "a client was refused, because it speaks TLS and the gateway has no certificate"
	refusedCertificate refusalKind = "a client was refused, because its certificate is not valid"
	refusedByClient    refusalKind = "a client has rejected the gateway's certificate or TLS settings"
	refusedOtherwise   refusalKind = "a client was refused"
)

// refusalLog writes one line of each kind in a [logInterval], so that one faulty client hides no other kind of fault.
type refusalLog struct {
	log    *slog.Logger
	limits sync.Map // It has a *rate.Sometimes for each refusalKind.
}

func (r *refusalLog) note(client net.Addr, reason error) {
	if hasLeft(reason) {
		return
	}
	line := refusalFor(reason)
	limit, _ := r.limits.LoadOrStore(line.kind, &rate.Sometimes{Interval: logInterval})
	limit.(*rate.Sometimes).Do(func() {
		r.log.Warn(string(line.kind), slog.String("client", client.String()), slog.GroupAttrs("", line.details...))
	})
}

// hasLeft reports whether a client has closed or reset its connection without a word. TCP health checks do that, and so
// does a client that closes a channel while that still dials, as kube-apiserver does at its start. A client that rejects our
// certificate sends a TLS alert first.
func hasLeft(reason error) bool {
	_, isOfSocket := errors.AsType[*os.SyscallError](reason)
	return isOfSocket || errors.Is(reason, io.EOF) || errors.Is(reason, io.ErrUnexpectedEOF)
}

func refusalFor(reason error) refusal {
	if errors.Is(reason, mux.ErrUnexpectedTLS) {
		return refusal{refusedTLS, []slog.Attr{slog.String("remedy", "give --cert-file and --key-file, or --grpc=false to pass TLS through to the members")}}
	}
	cause := slog.String("error", reason.Error())
	invalid, isInvalid := errors.AsType[*tls.CertificateVerificationError](reason)
	if isInvalid {
		return refusal{refusedCertificate, []slog.Attr{slog.String("subject", subjectOf(invalid)), cause}}
	}
	if isAlertOfPeer(reason) {
		return refusal{refusedByClient, []slog.Attr{cause, slog.String("remedy", "check the dates and names in --cert-file, and the client's CA")}}
	}
	return refusal{refusedOtherwise, []slog.Attr{cause}}
}

// maxSubjectBytes bounds what a client that nobody has verified can write into the log.
const maxSubjectBytes = 200

func subjectOf(invalid *tls.CertificateVerificationError) string {
	if len(invalid.UnverifiedCertificates) == 0 {
		return ""
	}
	subject := invalid.UnverifiedCertificates[0].Subject.String()
	return subject[:min(len(subject), maxSubjectBytes)]
}

// isAlertOfPeer recognizes the error with which crypto/tls reports an alert that it has received.
func isAlertOfPeer(reason error) bool {
	failure, isFailure := errors.AsType[*net.OpError](reason)
	return isFailure && failure.Op == "remote error"
}
