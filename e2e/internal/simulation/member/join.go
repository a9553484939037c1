package member

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"google.golang.org/protobuf/proto"
)

// prepareToJoin asks the peers for the member's ID, and writes an empty log with it. The server then starts as
// after a restart. Otherwise it would ask them itself, before its dialers can be replaced.
func (m *member) prepareToJoin(ctx context.Context, cfg config.ServerConfig) error {
	var peers []string
	for name, urls := range cfg.InitialPeerURLsMap {
		if name != cfg.Name {
			peers = append(peers, urls.StringSlice()...)
		}
	}
	transport := &http.Transport{DialTLSContext: m.dialPeer, DisableKeepAlives: true}
	own, failure := cfg.PeerURLs[0].String(), errors.New("there is no peer")
	for _, peer := range peers {
		existing, err := etcdserver.GetClusterFromRemotePeers(cfg.Logger, []string{peer}, transport)
		if err != nil || ctx.Err() != nil {
			failure = errors.Join(err, ctx.Err())
			continue
		}
		for _, listed := range existing.Members() {
			if listed.PeerURLs[0] == own {
				return createLog(cfg, &pb.Metadata{NodeID: new(uint64(listed.ID)), ClusterID: new(uint64(existing.ID()))})
			}
		}
		failure = fmt.Errorf("%s lists no member at %s", peer, own)
	}
	return failure
}

func createLog(cfg config.ServerConfig, ids *pb.Metadata) error {
	metadata, err := proto.Marshal(ids)
	if err != nil {
		return err
	}
	if err := fileutil.TouchDirAll(cfg.Logger, cfg.MemberDir()); err != nil {
		return err
	}
	log, err := wal.Create(cfg.Logger, cfg.WALDir(), metadata)
	if err != nil {
		return err
	}
	return log.Close()
}
