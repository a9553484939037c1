package membership

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// Roster is a cluster's member list as one member knows it. etcd's grpc-proxy answers with a list of proxies
// instead, in which every ID is zero.
type Roster struct {
	Cluster   ID
	Responder ID // The member that answered.
	Members   []Member
}

// Member is one entry of a [Roster].
type Member struct {
	ID         ID
	Name       string // Empty until the member has started.
	Learner    bool
	ClientURLs []string
	PeerURLs   []string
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
