package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	etcdutl "go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"
)

// RestoreOptions are the choices of an operator who restores a cluster. With the zero value, the revision goes back to
// that of the snapshot, and the cluster keeps its --initial-cluster-token.
type RestoreOptions struct {
	// BumpRevision, unless it is zero, is added to the snapshot's revision, and all older revisions are compacted. It
	// stands for etcdutl's --bump-revision with --mark-compacted.
	BumpRevision uint64
	// NewClusterID selects a new --initial-cluster-token, which gives the cluster and its members new IDs. Without it,
	// the IDs change only if members have been added or removed.
	NewClusterID bool
}

// Snapshot saves a snapshot of the leader to a new file in [Config.Dir], and returns its path for [Cluster.Restore].
func (c *Cluster) Snapshot(ctx context.Context) (string, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return "", err
	}
	response, err := leader.client.SnapshotWithVersion(ctx)
	if err != nil {
		return "", fmt.Errorf("request a snapshot of %s: %w", leader.Name, err)
	}
	defer response.Snapshot.Close()
	file, err := os.CreateTemp(c.cfg.Dir, "snapshot-*.db")
	if err != nil {
		return "", err
	}
	_, err = io.Copy(file, response.Snapshot)
	if err := errors.Join(err, file.Close()); err != nil {
		return "", fmt.Errorf("save a snapshot of %s: %w", leader.Name, err)
	}
	return file.Name(), nil
}

// Restore kills all members, replaces their data as "etcdutl snapshot restore" does, starts them at once, and waits
// until each knows a leader. Raft's term and index start anew, and learners become voters. Shims keep running. For a
// longer outage, kill the members beforehand.
//
// The result of [Member.Client] stays usable. Any other client with a password has to log in again, because etcd holds
// a call with a simple token until it has reached the Raft index at which that token was issued.
func (c *Cluster) Restore(ctx context.Context, snapshot string, opts RestoreOptions) error {
	token := c.token
	if opts.NewClusterID {
		token += "-restored"
	}
	// The new directories come first, so that a bad snapshot leaves the cluster running, and a slow machine does not
	// prolong the outage.
	for _, m := range c.members {
		if err := m.unpack(snapshot, token, opts.BumpRevision); err != nil {
			return fmt.Errorf("restore %s from %s: %w", m.Name, snapshot, err)
		}
	}
	c.token = token
	c.killMembers()
	for _, m := range c.members {
		if err := m.startRestored(); err != nil {
			return fmt.Errorf("start %s after the restore: %w", m.Name, err)
		}
	}
	for _, m := range c.members {
		if err := m.replaceToken(ctx); err != nil {
			return fmt.Errorf("log in at %s after the restore: %w; its log: %s", m.Name, err, m.etcd.Log)
		}
	}
	return c.ready(ctx)
}

// killMembers signals all members before it waits for any, so that none outlives the others.
func (c *Cluster) killMembers() {
	for _, m := range c.members {
		m.etcd.Signal(os.Kill)
	}
	for _, m := range c.members {
		<-m.etcd.Done
	}
}

// restoredDir holds the member's next data directory while its process still runs.
func (m *Member) restoredDir() string { return m.dataDir() + "-restored" }

// unpack turns a snapshot into the member's next data directory.
func (m *Member) unpack(snapshot, token string, bump uint64) error {
	if err := os.RemoveAll(m.restoredDir()); err != nil {
		return err
	}
	return etcdutl.NewV3(zap.NewNop()).Restore(etcdutl.RestoreConfig{
		SnapshotPath: snapshot, Name: m.Name, OutputDataDir: m.restoredDir(),
		PeerURLs: []string{m.peerURL}, InitialCluster: m.cluster.initial(), InitialClusterToken: token,
		RevisionBump: bump, MarkCompacted: bump > 0,
	})
}

// startRestored starts a member that is down on the result of unpack.
func (m *Member) startRestored() error {
	if err := os.RemoveAll(m.dataDir()); err != nil {
		return err
	}
	if err := os.Rename(m.restoredDir(), m.dataDir()); err != nil {
		return err
	}
	m.initial, m.joins = m.cluster.initial(), false
	return m.startEtcd()
}

// replaceToken makes the member's client log in again, which clientv3 does whenever it opens a stream. The client
// itself is kept, because other goroutines may be using it.
func (m *Member) replaceToken(ctx context.Context) error {
	if m.client.Username == "" {
		return nil
	}
	return again(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, loginTimeout)
		defer cancel()
		_, err := pb.NewLeaseClient(m.client.ActiveConnection()).LeaseKeepAlive(ctx)
		return err
	})
}
