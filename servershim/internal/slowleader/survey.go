package slowleader

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

// surveyTimeout lets a survey end before the next sample is due.
const surveyTimeout = 1500 * time.Millisecond

// Member is what a shim needs from its member to replace it as a slow leader.
type Member interface {
	etcdmetrics.Source
	Dialer
	// Ping returns when the member has done a trivial piece of work that needs no disk.
	Ping(context.Context)
	// Members returns the member list.
	Members(context.Context) (membership.Roster, error)
	// CheckPermission returns an error if TransferTo would be refused for lack of permission.
	CheckPermission(context.Context) error
	// TransferTo hands the leadership to target.
	TransferTo(ctx context.Context, target membership.ID) error
}

// Dialer finds the shims of other members.
type Dialer interface {
	// ShimsOf returns where the shim of the member with this client URL may listen.
	ShimsOf(clientURL endpoint.Endpoint) []endpoint.Endpoint
	// DialShim connects to a shim. The connection carries no token.
	DialShim(endpoint.Endpoint) (*grpc.ClientConn, error)
}

// Survey returns the states of the other voters whose shims answer. It asks at the given
// addresses, or else near the voters' client URLs. An answer counts for the member that it names,
// whatever its address. Survey fails if there are other voters and none of their shims answers.
func Survey(ctx context.Context, dialer Dialer, roster membership.Roster, shims []endpoint.Endpoint) ([]healthsvc.State, error) {
	voters := otherVoters(roster)
	if len(voters) == 0 {
		return nil, nil
	}
	if len(shims) == 0 {
		shims = likelyShims(dialer, voters)
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	type answer struct {
		state healthsvc.State
		err   error
	}
	answers := make(chan answer, len(shims))
	for _, shim := range shims {
		asking.Go(func() {
			state, err := ask(ctx, dialer, shim)
			if err != nil {
				err = fmt.Errorf("%v: %s", shim, membership.Explain(err))
			}
			answers <- answer{state, err}
		})
	}

	var peers []healthsvc.State
	var problems []string
	for pending := len(shims); pending > 0 && len(voters) > 0; pending-- {
		a := <-answers
		i := slices.IndexFunc(voters, func(v membership.Member) bool { return v.ID == a.state.Member })
		switch {
		case a.err != nil:
			problems = append(problems, a.err.Error())
		case i < 0 || a.state.Cluster != roster.Cluster:
			problems = append(problems, fmt.Sprintf("a shim answers for member %v of cluster %v", a.state.Member, a.state.Cluster))
		default:
			peers, voters = append(peers, a.state), slices.Delete(voters, i, i+1)
		}
	}
	if len(peers) == 0 {
		slices.Sort(problems)
		return nil, fmt.Errorf("no shim of another voter answers (%s)", strings.Join(slices.Compact(problems), "; "))
	}
	return peers, nil
}

func otherVoters(roster membership.Roster) []membership.Member {
	return slices.DeleteFunc(slices.Clone(roster.Members), func(m membership.Member) bool { return m.Learner || m.ID == roster.Responder })
}

func likelyShims(dialer Dialer, voters []membership.Member) []endpoint.Endpoint {
	var shims []endpoint.Endpoint
	for _, voter := range voters {
		for _, url := range voter.ClientURLs {
			if clientURL, err := endpoint.Parse(url); err == nil {
				shims = append(shims, dialer.ShimsOf(clientURL)...)
			}
		}
	}
	return shims
}

func ask(ctx context.Context, dialer Dialer, shim endpoint.Endpoint) (healthsvc.State, error) {
	conn, err := dialer.DialShim(shim)
	if err != nil {
		return healthsvc.State{}, err
	}
	defer conn.Close()
	return healthsvc.Ask(ctx, conn)
}
