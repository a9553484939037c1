package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// Verdict returns nil if all members are healthy. One member with quorum, even a draining one,
// shows that there is no outage.
func Verdict(members []Member) error {
	var problems []string
	for _, m := range members {
		if m.State != Healthy {
			problems = append(problems, fmt.Sprintf("%s is %s", m, m.State))
		}
	}
	switch {
	case len(problems) == 0:
		return nil
	case slices.ContainsFunc(members, func(m Member) bool { return m.Serving || m.Quorum }):
		return DegradedError{errors.New(strings.Join(problems, ", "))}
	case slices.ContainsFunc(members, func(m Member) bool { return m.Reachable }):
		return OutageError{errors.New("no member has quorum")}
	case slices.ContainsFunc(members, func(m Member) bool { return m.AnswersPings }):
		return OutageError{errors.New("members answer pings, but none has passed a check: if they are only slow or distant, raise --command-timeout")}
	default:
		return OutageError{errors.New("no member could be reached: if the cluster is up, check --endpoints, --cacert, --cert and --key")}
	}
}

// requireOneCluster compares all members whose cluster is known.
func requireOneCluster(members []Member) error {
	var first Member
	for _, m := range members {
		if first.Cluster == 0 {
			first = m
		}
		if m.Cluster != 0 && m.Cluster != first.Cluster {
			return fmt.Errorf("--endpoints: %s and %s are members of different clusters, %v and %v: list only one cluster",
				first.Endpoint, m.Endpoint, first.Cluster, m.Cluster)
		}
	}
	return nil
}

// Find returns the member with the given name, ID or client URL. Names and IDs come first, because
// one member's name can be another's host name. Errors do not repeat the text, which may be a misplaced password.
func Find(members []Member, text string) (Member, error) {
	name := strings.TrimSpace(text) // endpoint.Parse ignores white space too, and must not take a name for a host.
	matches := filter(members, func(m Member) bool { return name != "" && (name == m.Name || name == m.ID.String()) })
	if e, err := endpoint.Parse(text); err == nil && len(matches) == 0 {
		matches = filter(members, func(m Member) bool { return containsAddress(m.ClientURLs, e) })
	}
	switch len(matches) {
	case 0:
		return Member{}, fmt.Errorf("there is no such member: the cluster has %s", Names(members))
	case 1:
		return matches[0], nil
	default:
		return Member{}, fmt.Errorf("the name or URL matches the members %s: give a unique name or an ID", Names(matches))
	}
}

// Names returns the members' names as a comma-separated list.
func Names(members []Member) string {
	names := make([]string, len(members))
	for i, m := range members {
		names[i] = m.String()
	}
	return strings.Join(names, ", ")
}

// MayLeave returns nil if the other members form a quorum without the given one.
func MayLeave(members []Member, leaving Member) error {
	voters := filter(members, func(m Member) bool { return !m.Learner })
	remaining, quorum := len(remainingVoters(members, leaving)), len(voters)/2+1
	if remaining >= quorum {
		return nil
	}
	message := fmt.Sprintf("%s must stay: without it %d of %d voters are available, and quorum needs %d", leaving, remaining, len(voters), quorum)
	for _, m := range voters {
		if m.ID == leaving.ID || m.isAvailableVoter() {
			continue
		}
		message += fmt.Sprintf("; %s is %s", m, m.State)
		if m.State != Draining {
			message += ": " + m.Reason
		}
	}
	return DegradedError{errors.New(message)}
}

// isAvailableVoter is false for a member that lags, since it fails the quorum check, and for one
// that does not serve, since it is corrupt or about to stop.
func (m Member) isAvailableVoter() bool { return m.Quorum && !m.Learner && m.Serving }

func remainingVoters(members []Member, leaving Member) []Member {
	return filter(members, func(m Member) bool { return m.ID != leaving.ID && m.isAvailableVoter() })
}

// successor chooses the next leader, and avoids one that is slow. [MayLeave] ensures
// that there is a candidate.
func successor(members []Member, leaving Member) Member {
	candidates := remainingVoters(members, leaving)
	return candidates[max(0, slices.IndexFunc(candidates, func(m Member) bool { return !m.SlowDisk }))]
}

func filter(members []Member, keep func(Member) bool) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !keep(m) })
}

func containsAddress(list []endpoint.Endpoint, e endpoint.Endpoint) bool {
	return slices.ContainsFunc(list, func(other endpoint.Endpoint) bool { return other.Key() == e.Key() })
}
