package prober

import (
	"context"
	"errors"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/membership"
)

// peer makes the machine's RPCs to one member.
type peer struct {
	ctx   context.Context // Ends when the member is removed or the prober is closed.
	stop  context.CancelFunc
	conn  *memberConn
	login *membership.Login

	denied    atomic.Bool // etcd denied the read of the latest check that passed.
	userKnown atomic.Bool // That is not because of an unknown user.
}

func newPeer(ctx context.Context, c Config, e Endpoint) *peer {
	p := &peer{conn: newMemberConn(c, e), login: c.Login}
	p.ctx, p.stop = context.WithCancel(ctx)
	return p
}

func (p *peer) call(req request) event {
	ctx, cancel := context.WithTimeout(p.ctx, req.timeout)
	defer cancel()
	switch req.rpc {
	case rpcStatus:
		return p.status(ctx)
	case rpcList:
		roster, _ := membership.List(ctx, p.login.Conn(p.conn)) // The machine asks again later.
		return listResult{roster: roster}
	case rpcIdentify:
		report, _ := membership.Identify(ctx, p.conn) // The machine asks again later.
		return identityResult{report: report}
	case rpcRedial:
		p.conn.redial(ctx)
		return redialResult{}
	case rpcPing:
		return pingResult{answered: membership.Ping(ctx, p.conn)}
	case rpcContact:
		return contactResult{answered: membership.Ping(ctx, p.conn)}
	case rpcSlowCheck:
		_, err := membership.CheckQuorum(ctx, p.login.TokenConn(p.conn))
		return slowCheckResult{passed: err == nil}
	default:
		report, err := p.check(ctx)
		return checkResult{sent: req.sent, report: report, err: err}
	}
}

// check repeats a read that a leader change has failed. A handover takes only milliseconds, and writes wait until we know
// the new term.
func (p *peer) check(ctx context.Context) (membership.Report, error) {
	report, err := membership.CheckQuorum(ctx, p.login.TokenConn(p.conn))
	if errors.Is(err, rpctypes.ErrGRPCLeaderChanged) {
		report, err = membership.CheckQuorum(ctx, p.login.TokenConn(p.conn))
	}
	if err == nil {
		p.denied.Store(report.Member == 0)
	}
	return report, err
}

func (p *peer) status(ctx context.Context) statusResult {
	result := statusResult{LoginPending: p.login.Pending()}
	result.Report, result.Err = membership.Status(ctx, p.login.Conn(p.conn))
	if membership.IsAuthError(result.Err) {
		result.Report, _ = membership.Identify(ctx, p.login.TokenConn(p.conn)) // The refusal is the error to report.
	}
	if p.mayBeUnknownUser() {
		result.UnknownUser = membership.IsUnknownUser(ctx, p.conn)
		p.userKnown.Store(!result.UnknownUser)
	}
	return result
}

// mayBeUnknownUser reports whether checks are denied although no token is, or is about to be, available.
func (p *peer) mayBeUnknownUser() bool {
	anonymous := !p.login.HasCredentials() && !p.login.Pending()
	return anonymous && p.denied.Load() && !p.userKnown.Load()
}
