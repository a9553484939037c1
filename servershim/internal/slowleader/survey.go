package slowleader

import (
	"context"
	"fmt"
	"maps"
	"slices"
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
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	states, errs := make([]healthsvc.State, len(shims)), make([]error, len(shims))
	var asking sync.WaitGroup
	for i, shim := range shims {
		asking.Go(func() { states[i], errs[i] = ask(ctx, dialer, shim) })
	}
	asking.Wait()

	found := map[membership.ID]healthsvc.State{}
	for _, state := range states {
		if state.Cluster == roster.Cluster && slices.ContainsFunc(voters, func(v membership.Member) bool { return v.ID == state.Member }) {
			found[state.Member] = state
		}
	}
	if len(found) > 0 {
		return slices.Collect(maps.Values(found)), nil
	}
	for i, err := range errs {
		if err != nil {
			return nil, fmt.Errorf("no shim of another voter answers (%v: %s)", shims[i], membership.Explain(err))
		}
	}
	return nil, fmt.Errorf("no shim at %v speaks for another voter", shims)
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
