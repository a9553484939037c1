package discovery

import (
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/internal/link"
)

const (
	// askTimeout limits one connection with its handshake and calls.
	askTimeout = 3 * time.Second
	// hedgeAfter is when the next connection starts beside one that has not answered, because a load
	// balancer may have sent that one to a frozen member.
	hedgeAfter = 250 * time.Millisecond
	// proxyCalls is how many calls on one connection have to reach the same member to rule out a
	// proxy that balances calls.
	proxyCalls = 12
)

// asker makes the connections and calls of a survey.
type asker struct {
	config  Config
	cluster membership.ID // if not zero, the only cluster that gets the login
	usesTCP atomic.Bool   // the dialer has made or attempted a TCP connection
}

// question is the work on one connection.
type question func(context.Context, grpc.ClientConnInterface) (answer, error)

// sample asks on new connections to target until the answers are enough or the attempts are used up.
// All connections stay open until then, so that a least-connections balancer moves on.
func (a *asker) sample(ctx context.Context, target prober.Endpoint, ask question, attempts int, enough func([]answer) bool) site {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	replies := make(chan reply, attempts)
	found := site{serverName: target.ServerName}
	for started, ended := 0, 0; ended < attempts && !enough(found.answers) && ctx.Err() == nil; {
		if started < attempts {
			started++
			running.Go(func() { a.askOnce(ctx, target, ask, replies) })
		}
		select {
		case r := <-replies:
			ended++
			if r.err != nil {
				why := membership.Diagnose(r.err)
				found.problem = why.Failure.After(found.problem)
				found.mismatch = found.mismatch || why.RejectedByTLS || why.NotEtcd
			} else {
				found.answers = append(found.answers, r.answer)
			}
		case <-time.After(a.hedgeDelay()):
		}
	}
	return found
}

// hedgeDelay is long for a list of endpoints, whose protection does not wait for the survey. Clients
// that start together would otherwise multiply their connections just when the members are busiest.
func (a *asker) hedgeDelay() time.Duration {
	if len(a.config.Endpoints) > 1 && a.cluster == 0 {
		return askTimeout
	}
	return hedgeAfter
}

type reply struct {
	answer answer
	err    error
}

// askOnce sends exactly one reply. After a success it holds the connection until ctx ends.
func (a *asker) askOnce(ctx context.Context, target prober.Endpoint, ask question, replies chan<- reply) {
	ctx, cancel := context.WithCancel(ctx)
	timeout := time.AfterFunc(askTimeout, cancel)
	defer timeout.Stop()
	conn, err := a.connect(target, a.lookupTrace(timeout))
	var got answer
	if err == nil {
		defer conn.Close()
		got, err = ask(ctx, conn)
	}
	replies <- reply{got, err}
	if err == nil {
		<-ctx.Done()
	}
	cancel()
}

// lookupTrace gives the dialer's first name lookup its own time limit, because each DNS server that
// is down costs 5 s. Later lookups belong to the dialer's retries, and extend nothing.
func (a *asker) lookupTrace(timeout *time.Timer) *httptrace.ClientTrace {
	var started, ended sync.Once
	return &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) {
			a.usesTCP.Store(true)
			started.Do(func() { timeout.Reset(lookupTimeout) })
		},
		DNSDone: func(httptrace.DNSDoneInfo) { ended.Do(func() { timeout.Reset(askTimeout) }) },
	}
}

func (a *asker) connect(target prober.Endpoint, trace *httptrace.ClientTrace) (*link.Link, error) {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := link.Dialer(a.config.Dial).Dial(httptrace.WithClientTrace(ctx, trace), address)
		if isTCP(conn, err) {
			a.usesTCP.Store(true)
		}
		return conn, err
	}
	return link.New(link.Target{Address: target.Address, ServerName: target.ServerName, Credentials: a.config.Credentials, Dial: dial})
}

// isTCP reports whether the result of a dial names a TCP address.
func isTCP(conn net.Conn, err error) bool {
	var peer net.Addr
	if err == nil {
		peer = conn.RemoteAddr()
	} else if failed, ok := errors.AsType[*net.OpError](err); ok {
		peer = failed.Addr
	}
	_, ok := peer.(*net.TCPAddr)
	return ok
}

// identify asks who answers, without the login. It tries MemberList first, because a read by a
// client certificate that names no user makes etcd log an error.
func identify(ctx context.Context, conn grpc.ClientConnInterface) (answer, error) {
	roster, err := membership.List(ctx, conn)
	if membership.IsAuthError(err) {
		var report membership.Report
		report, err = membership.Identify(ctx, conn)
		roster = membership.Roster{Cluster: report.Cluster, Responder: report.Member}
	}
	return answerFrom(roster), err
}

// identifyAndList adds the member list. It shows the login only after the cluster has been verified.
func (a *asker) identifyAndList(ctx context.Context, conn grpc.ClientConnInterface) (answer, error) {
	got, err := identify(ctx, conn)
	foreign := a.cluster != 0 && got.cluster != a.cluster
	if err != nil || got.members != nil || got.proxy || foreign || !a.config.Login.HasCredentials() {
		return got, err
	}
	roster, err := membership.List(ctx, a.config.Login.Conn(conn))
	if membership.IsAuthError(err) {
		return got, nil
	}
	return answerFrom(roster), err
}

// detectProxy finds out whether calls on one connection reach different members.
func detectProxy(ctx context.Context, conn grpc.ClientConnInterface) (answer, error) {
	answers := make([]answer, proxyCalls)
	var calls errgroup.Group
	for i := range answers {
		calls.Go(func() (err error) {
			answers[i], err = identify(ctx, conn)
			return err
		})
	}
	err := calls.Wait()
	if len(responders(answers)) > 1 {
		return answer{proxy: true}, nil
	}
	return answers[0], err
}
