package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// quorumCheckTimeout is the same as a shim's. A member that lags behind takes longer.
const quorumCheckTimeout = time.Second

// SurveyEndpoints returns the state of the member at each endpoint.
func (c *Client) SurveyEndpoints(ctx context.Context) ([]Member, error) {
	if err := c.logIn(ctx); err != nil {
		return nil, err
	}
	_ = c.refreshRoster(ctx) // Without it, only the names are missing.
	members := make([]Member, len(c.config.Endpoints))
	for i, e := range c.config.Endpoints {
		members[i].Endpoint = e
	}
	c.inspectAll(ctx, members)
	markSplit(members, members)
	return members, requireOneCluster(members)
}

// SurveyCluster returns the state of every member in the cluster's member list.
func (c *Client) SurveyCluster(ctx context.Context) ([]Member, error) {
	if err := c.logIn(ctx); err != nil {
		return nil, err
	}
	if err := c.refreshRoster(ctx); err != nil {
		return nil, err
	}
	given := make([]Member, len(c.config.Endpoints))
	var calls sync.WaitGroup
	for i, e := range c.config.Endpoints {
		calls.Go(func() {
			s, roster, _ := c.check(ctx, e)
			given[i] = Member{Endpoint: e, Cluster: s.Cluster, ID: s.Member, Leader: s.Leader, Quorum: s.Quorum, roster: roster}
		})
	}
	members := c.inspectListed(ctx)
	calls.Wait()
	// So far the list is that of whichever endpoint answered first.
	sameID := func(a, b membership.Member) bool { return a.ID == b.ID }
	if best, found := bestRoster(given); found && !slices.EqualFunc(best.Members, c.roster.Members, sameID) {
		c.roster = best
		members = c.inspectListed(ctx)
	}
	markSplit(members, given)
	return members, requireOneCluster(append(given, members...))
}

func (c *Client) inspectListed(ctx context.Context) []Member {
	members := make([]Member, len(c.roster.Members))
	for i, listed := range c.roster.Members {
		urls := clientURLs(listed)
		members[i] = Member{ID: listed.ID, Endpoint: preferRemote(urls), ClientURLs: urls}
	}
	c.inspectAll(ctx, members)
	return members
}

func clientURLs(m membership.Member) []endpoint.Endpoint {
	var urls []endpoint.Endpoint
	for _, url := range m.ClientURLs {
		if e, err := endpoint.Parse(url); err == nil {
			urls = append(urls, e)
		}
	}
	return urls
}

// preferRemote returns the first client URL that other hosts can use, or else the first of all.
func preferRemote(urls []endpoint.Endpoint) endpoint.Endpoint {
	for _, e := range urls {
		if !e.IsLocal() {
			return e
		}
	}
	return cmp.Or(urls...)
}

func (c *Client) inspectAll(ctx context.Context, members []Member) {
	var calls sync.WaitGroup
	for i := range members {
		calls.Go(func() { members[i] = c.inspect(ctx, members[i]) })
	}
	calls.Wait()
	markSlowDisks(members)
}

// inspect completes a member of which only the endpoint, and perhaps the ID, is known.
func (c *Client) inspect(ctx context.Context, m Member) Member {
	if m.HasEndpoint() {
		m = assess(m, c.observe(ctx, m))
	} else {
		m.State, m.Reason = Unhealthy, "it has not started yet"
	}
	for _, listed := range slices.Concat(c.roster.Members, m.roster.Members) {
		if listed.ID == m.ID {
			m.Name, m.Learner = listed.Name, listed.Learner
		}
	}
	return m
}

// observe queries the member and both places where its shim can be. It does so concurrently,
// because each may time out. Only the member is sent etcd's token.
func (c *Client) observe(ctx context.Context, m Member) observation {
	var o observation
	var sidecar, inProcess healthsvc.State
	var sidecarErr, inProcessErr error
	sidecarAddress := m.Endpoint.WithPort(c.config.ShimPort)
	var calls sync.WaitGroup
	calls.Go(func() { sidecar, sidecarErr = call(ctx, c.config, sidecarAddress, healthsvc.Ask) })
	calls.Go(func() { inProcess, inProcessErr = call(ctx, c.config, m.Endpoint, healthsvc.Ask) })
	calls.Go(func() { o.direct, o.roster, o.answersPings = c.check(ctx, m.Endpoint) })
	calls.Wait()
	o.at = time.Now()

	if sidecar.Member != 0 && !c.ownsShim(m.Endpoint, cmp.Or(o.direct.Member, m.ID), sidecar.Member) {
		sidecarErr = fmt.Errorf("the shim there is that of member %v", sidecar.Member)
	}
	switch {
	case sidecarErr == nil:
		o.shim, o.reported = Shim{Location: Sidecar, Address: sidecarAddress}, sidecar
	case inProcessErr == nil:
		o.shim, o.reported = Shim{Location: InProcess, Address: m.Endpoint}, inProcess
	default:
		o.shim, o.reported = Shim{Location: NoShim, Address: sidecarAddress, Err: sidecarErr}, o.direct
	}
	return o
}

// ownsShim reports whether the shim on the host of e, which reports on the member shimFor, belongs
// to the member at e. If that member's ID is unknown, it has to be the only endpoint on its host.
func (c *Client) ownsShim(e endpoint.Endpoint, id, shimFor membership.ID) bool {
	for _, listed := range c.roster.Members {
		if id == 0 && containsAddress(clientURLs(listed), e) {
			id = listed.ID
		}
	}
	if id != 0 {
		return id == shimFor
	}
	return !slices.ContainsFunc(c.config.Endpoints, func(other endpoint.Endpoint) bool { return other != e && other.Host == e.Host })
}

// check asks the member itself, without a shim. The member list is empty unless the member has
// quorum and lets the user read it.
func (c *Client) check(ctx context.Context, e endpoint.Endpoint) (state healthsvc.State, roster membership.Roster, answersPings bool) {
	conn, err := open(ctx, c.config, e)
	if err == nil {
		defer conn.Close()
		// Any read can hang at a member that runs: a partitioned one holds a call whose token is from a login that it has missed.
		var pinging sync.WaitGroup
		pinging.Go(func() { answersPings = c.ping(ctx, conn) })
		state, roster, err = c.query(ctx, conn)
		pinging.Wait()
	}
	state.Reason = explainFailure(membership.FailureOf(err), answersPings)
	return state, roster, answersPings
}

func (c *Client) ping(ctx context.Context, conn *connection) bool {
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	return membership.Ping(ctx, conn)
}

// query also checks a server that gets no login, because the checks need none. They show which member of another cluster
// answers, or that the server is a learner, which names its cluster only after a login.
func (c *Client) query(ctx context.Context, conn *connection) (state healthsvc.State, roster membership.Roster, err error) {
	login, err := c.loginFor(ctx, conn)
	if membership.FailureOf(err).TimedOut() {
		return state, roster, err // The checks would only wait as long again.
	}
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	state, err = checkMember(ctx, conn, login)
	if state.Quorum {
		roster, _ = listByName(ctx, login.TokenConn(conn))
	}
	return state, roster, err
}

// explainFailure tells a member that answers without a quorum from one that does not answer.
func explainFailure(failure membership.Failure, answersPings bool) string {
	switch {
	case failure.TimedOut() && answersPings:
		return failure.String() + "; " + membership.AnswersPings
	case failure.TimedOut():
		return failure.String() + "; " + membership.IgnoresPings
	case answersPings:
		return failure.AfterSuccess().String()
	}
	return failure.String()
}

// checkMember returns what it has learned up to the first check that failed.
func checkMember(ctx context.Context, conn grpc.ClientConnInterface, login *membership.Login) (s healthsvc.State, err error) {
	withToken := login.TokenConn(conn)
	if s.Report, err = membership.CheckRead(ctx, withToken); err != nil {
		return s, err
	}
	s.Read = true
	if s.Member == 0 { // The user may not read keys. A learner refuses this call too.
		s.Report, _ = membership.Identify(ctx, withToken)
	}

	checkCtx, cancel := context.WithTimeout(ctx, quorumCheckTimeout)
	defer cancel()
	began := time.Now()
	if report, err := membership.CheckQuorum(checkCtx, withToken); err != nil {
		s.Learner = report.Learner
		return s, err
	}
	s.Checked, s.RoundTrip = began, time.Since(began)

	if report, err := membership.Status(ctx, login.Conn(conn)); err == nil {
		s.Report = report
	} else {
		s.Fault = membership.Explain(err)
	}
	s.Quorum, s.Serving = true, true
	return s, nil
}
