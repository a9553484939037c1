package client

import (
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/prober"
)

// Warning says why the client cannot fail over, or cannot send writes to the leader. It has three fields:
//
//   - Cause is the [Cause], which a program can compare with the constants of this package.
//   - Detail is a string that says what the client has observed.
//   - Remedy is a string that says what an operator can do about it.
//
// Detail and Remedy are meant for people, and their wording can change.
type Warning = prober.Warning

// Cause is a string type that identifies the kind of a [Warning]. Logs and metrics show the same value under the key
// "cause". The values are stable, but a later release can add more, so give a switch a default case.
type Cause = prober.Cause

// These are the causes that a client can report.
const (
	// CauseSingleEndpoint means that the only endpoint leads to one member, or that discovery is off for it, so there
	// is no member to fail over to. It also means that all endpoints but one fail, and are not in the cluster's
	// member list. List every member, or use [WithDiscovery].
	CauseSingleEndpoint Cause = "single_endpoint"
	// CauseSingleMember means that the cluster has only one voting member.
	CauseSingleMember Cause = "single_member"
	// CauseSameMember means that all endpoints lead to the same member.
	CauseSameMember Cause = "same_member"
	// CauseMembersUnreachable means that the client cannot reach each member individually, as behind a load balancer
	// with session affinity.
	CauseMembersUnreachable Cause = "members_unreachable"
	// CauseMixedClusters means that the endpoints lead to more than one cluster, or to two leaders.
	CauseMixedClusters Cause = "mixed_clusters"
	// CauseProxy means that an endpoint is etcd's grpc-proxy, which chooses the member itself.
	CauseProxy Cause = "grpc_proxy"
	// CauseDiscoveryFailed means that the client could not list the members behind an endpoint, because the endpoint
	// does not respond or requires a login.
	CauseDiscoveryFailed Cause = "discovery_failed"
	// CauseChecksFail means that no member has passed a quorum check for several seconds. Either the cluster has no
	// quorum, or the client cannot reach it.
	CauseChecksFail Cause = "checks_fail"
	// CauseLeaderUnknown means that etcd denies the Status call to the client's user. Failover works, but writes can
	// pass through followers.
	CauseLeaderUnknown Cause = "leader_unknown"
	// CauseLeaderNotListed means that the leader is not among the reachable endpoints, so writes pass through followers.
	CauseLeaderNotListed Cause = "leader_not_listed"
	// CauseUnknownUser means that the common name of the client's certificate is not an etcd user, so etcd logs every
	// quorum check.
	CauseUnknownUser Cause = "unknown_user"
	// CauseRevisionsDiverged means that two members of the cluster have different revisions for the same state, so a
	// watch that moves between them can skip or repeat events.
	CauseRevisionsDiverged Cause = "revisions_diverged"
	// CauseCannotConnect means that a member passes its quorum checks, but the client cannot open a connection to it
	// for calls, as after the client's certificate has expired.
	CauseCannotConnect Cause = "cannot_connect"
	// CauseStreamLimit means that a connection has no room for another watch or keepalive stream under the limit of
	// concurrent streams of etcd or a proxy, or would have none after the loss of one member. If no connection has room,
	// new streams wait.
	CauseStreamLimit Cause = "stream_limit"
	// CausePolicyReplaced means that a dial option after [DialOptions] has replaced the load-balancing policy, which
	// turns failover off.
	CausePolicyReplaced Cause = "policy_replaced"
	// CauseClientv3Changed means that the program was built with a clientv3 whose internals differ from those that this
	// package relies on. The warning's Detail says whether that turns watch failover or discovery off.
	CauseClientv3Changed Cause = "clientv3_changed"
)

// Warnings returns the client's current warnings, at most one for each [Cause]. A warning disappears when its cause
// ends. A member that has failed is not by itself a reason for a warning; [Health] reports it.
//
// The client finds the causes in the background, and waits for 40 s if a restart of members could explain one. So an empty
// result in the first minute after [New] proves nothing. Use [Changes] to be told of a warning when it appears.
//
// Like [Health], Warnings can block for up to 750 ms. The result is empty if the client is closed, or was created
// without [New] or [DialOptions].
func Warnings(cli *clientv3.Client) []Warning { return slices.Clone(snapshot(cli.Ctx(), cli).Warnings) }
