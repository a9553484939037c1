package servershim

import (
	"context"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// userRecheckInterval is long because the test for an unknown user is a failing call, and etcd's
// standard alerts fire when a method keeps failing for several minutes.
const userRecheckInterval = 15 * time.Minute

// reportLogin derives the warning about a missing login from the result of a Status call.
func (s *Shim) reportLogin(statusErr error) {
	switch {
	case statusErr == nil:
		s.statusPassed.Store(new(time.Now()))
		s.warnings.clear(healthsvc.CauseNoLogin)
	case membership.IsAuthError(statusErr) && !s.mayAwaitLogin():
		s.warnings.set(healthsvc.Warning{
			Cause:  healthsvc.CauseNoLogin,
			Detail: "the shim has no login that shows it the leader and alarms (" + membership.Explain(statusErr) + ")",
			Remedy: "give the shim --user and --password-file of an etcd user",
		})
	}
}

// mayAwaitLogin reports whether a restart can explain a refusal. It voids the token, and the next login may not be due yet.
func (s *Shim) mayAwaitLogin() bool {
	etcd, isRemote := s.src.(*remote)
	passed := s.statusPassed.Load()
	workedLately := passed != nil && time.Since(*passed) < restartTime
	return workedLately && isRemote && etcd.login.HasCredentials()
}

// watchCertificateUser warns while etcd takes the quorum checks for calls of an unknown user.
func (s *Shim) watchCertificateUser(ctx context.Context, etcd *remote) {
	var tested time.Time
	var unknown bool
	every(ctx, time.Second, func() {
		// An existing warning is retested even if etcd no longer refuses the checks.
		relevant := etcd.refused.Load() || unknown
		if !relevant || time.Since(tested) < userRecheckInterval {
			return
		}
		found, err := etcd.checksAsUnknownUser(ctx)
		if err != nil {
			return
		}
		tested, unknown = time.Now(), found
		if !unknown {
			s.warnings.clear(healthsvc.CauseCertificateUser)
			return
		}
		s.warnings.set(healthsvc.Warning{
			Cause:  healthsvc.CauseCertificateUser,
			Detail: "the CN of the shim's client certificate is not an etcd user, so etcd logs a stack trace for each quorum check",
			Remedy: "give the shim a valid --user and password, or run: etcdctl user add CN --no-password",
		})
	})
}

// checksAsUnknownUser reports whether the checks lack a token and the certificate's CN is no user.
// An error means that this is not known yet, for example because a login timed out.
func (r *remote) checksAsUnknownUser(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	if r.login.HasCredentials() {
		// The read logs in if there is no token, and fails if the password is wrong.
		if _, err := membership.CheckRead(ctx, r.login.Conn(r.conn)); !membership.IsAuthError(err) {
			return false, err
		}
	}
	return membership.IsUnknownUser(ctx, r.conn), ctx.Err()
}
