package membership

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// Roster is a cluster's member list as one member knows it. etcd's grpc-proxy answers with a list of proxies
// instead, in which every ID is zero.
type Roster struct {
	// Cluster is the ID of the cluster.
	Cluster ID
	// Responder is the ID of the member that returned the list.
	Responder ID
	// Members lists all members, including learners.
	Members []Member
}

// Member is one entry of a [Roster].
type Member struct {
	// ID is etcd's member ID.
	ID ID
	// Name is the member's --name. It is empty until the member has started.
	Name string
	// Learner is true if the member is a raft learner, which does not vote.
	Learner bool
	// ClientURLs are the URLs that the member advertises to clients. There are none until it has started.
	ClientURLs []string
	// PeerURLs are the URLs that the member advertises to the other members.
	PeerURLs []string
}

// List returns the member list known to the member at conn. It needs no quorum, so the list of a partitioned member
// can be stale. Recent etcd releases require a login for it: see [Login.Conn].
func List(ctx context.Context, conn grpc.ClientConnInterface) (Roster, error) {
	resp, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
	if err != nil {
		return Roster{}, err
	}
	responder := identity(resp.GetHeader())
	roster := Roster{Cluster: responder.Cluster, Responder: responder.Member}
	for _, m := range resp.GetMembers() {
		roster.Members = append(roster.Members, Member{
			ID: ID(m.GetID()), Name: m.GetName(), Learner: m.GetIsLearner(), ClientURLs: m.GetClientURLs(), PeerURLs: m.GetPeerURLs(),
		})
	}
	return roster, nil
}
