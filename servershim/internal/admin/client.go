// Package admin is for quorumshim status and drain, and inspects a cluster and drains its members. The command owns
// flags, output and exit codes; errors here name its flags where they are the remedy.
package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// Config says how to reach a cluster.
type Config struct {
	Endpoints      []endpoint.Endpoint
	ShimPort       string
	Dialer         connect.Dialer
	User, Password string
	Timeout        time.Duration // For the calls on a connection, once it is established.
}

// Client queries one cluster. Its methods must not be called concurrently.
type Client struct {
	config   Config
	login    *membership.Login // Nil without a user.
	loggedIn bool              // The password has been accepted once.
	roster   membership.Roster // The latest member list, which stays in use while no endpoint answers.
}

// New validates the configuration without connecting.
func New(config Config) (*Client, error) {
	if len(config.Endpoints) == 0 {
		return nil, errors.New("--endpoints is empty: give the client URL of a member")
	}
	for _, e := range config.Endpoints {
		if _, err := config.Dialer.Source.ClientCredentials(config.Dialer.UsesTLS(e)); err != nil {
			return nil, fmt.Errorf("%s: %w", e, err)
		}
	}
	c := &Client{config: config}
	if config.User != "" {
		// If logIn fails at the endpoints, this one can still succeed at another member.
		c.login = membership.NewLogin(config.User, config.Password)
	}
	return c, nil
}

// call connects to e within the dial timeout, and then runs rpc with the command timeout.
func call[T any](ctx context.Context, config Config, e endpoint.Endpoint, rpc func(context.Context, grpc.ClientConnInterface) (T, error)) (result T, err error) {
	conn, err := open(ctx, config, e)
	if err != nil {
		return result, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, config.Timeout)
	defer cancel()
	return rpc(ctx, conn)
}

// answer is the result of a call to one of the endpoints.
type answer[T any] struct {
	from  endpoint.Endpoint
	value T
	err   error
}

// callAny calls all endpoints at once and returns the first success, so that a partitioned member
// delays nothing. Among failures it prefers a refusal, which says more than a timeout.
func callAny[T any](ctx context.Context, config Config, rpc func(context.Context, grpc.ClientConnInterface) (T, error)) answer[T] {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer[T], len(config.Endpoints))
	for _, e := range config.Endpoints {
		calls.Go(func() {
			value, err := call(ctx, config, e, rpc)
			answers <- answer[T]{e, value, err}
		})
	}
	var failure answer[T]
	for range config.Endpoints {
		a := <-answers
		if a.err == nil {
			return a
		}
		if failure.err == nil || !isUnavailable(a.err) {
			failure = a
		}
	}
	return failure
}

func isUnavailable(err error) bool {
	return status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded
}

// Reach returns nil if an endpoint answers and the login is not refused. It needs no quorum.
func (c *Client) Reach(ctx context.Context) error {
	if a := callAny(ctx, c.config, membership.CheckRead); a.err != nil {
		return fmt.Errorf("%s: %s", a.from, membership.Explain(a.err))
	}
	return c.logIn(ctx)
}

// logIn fails only for wrong credentials. A login needs quorum, and without quorum the state of
// the members is more useful than the login's error.
func (c *Client) logIn(ctx context.Context) error {
	if c.config.User == "" || c.loggedIn {
		return nil
	}
	a := callAny(ctx, c.config, func(ctx context.Context, conn grpc.ClientConnInterface) (*membership.Login, error) {
		login := membership.NewLogin(c.config.User, c.config.Password)
		return login, login.Authenticate(ctx, conn)
	})
	if membership.IsAuthError(a.err) {
		return fmt.Errorf("--user %s: %s", PrintableUser(c.config.User), membership.Explain(a.err))
	}
	if a.err == nil {
		c.login, c.loggedIn = a.value, true
	}
	return nil
}

// PrintableUser hides what follows a colon, a space or a similar separator in a user's name. It counts as part of the name,
// but may have been meant as a password.
func PrintableUser(user string) string {
	if i := strings.IndexAny(user, ": \t\r\n=,;"); i >= 0 {
		return user[:i+1] + "..."
	}
	return user
}

// refreshRoster reads the member list. It fails only if there is no earlier one.
func (c *Client) refreshRoster(ctx context.Context) error {
	a := callAny(ctx, c.config, func(ctx context.Context, conn grpc.ClientConnInterface) (membership.Roster, error) {
		// An expired token is renewed by checkMember, at a member that has quorum.
		return listByName(ctx, c.login.TokenConn(conn))
	})
	if a.err == nil {
		c.roster = a.value
	}
	switch {
	case a.err == nil || len(c.roster.Members) > 0:
		return nil
	case membership.IsAuthError(a.err) && c.config.User == "":
		return fmt.Errorf("cannot list the members at %s: etcd requires a login: give --user", a.from)
	case membership.IsAuthError(a.err) && !c.loggedIn:
		return OutageError{fmt.Errorf("--user %s: cannot log in: no endpoint has quorum, or --command-timeout is too short", PrintableUser(c.config.User))}
	}
	err := fmt.Errorf("cannot list the members at %s: %s", a.from, membership.Explain(a.err))
	if isUnavailable(a.err) {
		return OutageError{err}
	}
	return err
}

func listByName(ctx context.Context, conn grpc.ClientConnInterface) (membership.Roster, error) {
	roster, err := membership.List(ctx, conn)
	slices.SortFunc(roster.Members, func(a, b membership.Member) int { return cmp.Compare(a.Name, b.Name) })
	return roster, err
}
