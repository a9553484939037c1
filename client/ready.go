package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
)

// readyTimeout limits the read of [Ready]. It is twice etcd's default election timeout.
const readyTimeout = 2 * time.Second

var errClosed = errors.New("quorumwise: the client is closed")

// isClosed does not ask the client's context, because calls go on working when that of its Config has ended.
func isClosed(cli *clientv3.Client) bool {
	conn := cli.ActiveConnection()
	return conn == nil || conn.GetState() == connectivity.Shutdown
}

// Ready returns nil if the client reaches a member that has a quorum, and otherwise an error that says why not.
// Use it at start-up or in a readiness probe. It can fail during an election, and it does not test the client's
// credentials or permissions. Nor does it show that failover is on: it works with any *clientv3.Client.
//
// Ready first consults the quorum checks, which can block for up to 750 ms as in [Health]. If no member passes them, or
// there is only one endpoint, it makes one linearizable read with a timeout of 2 s. If ctx ends first, the error wraps
// ctx.Err(). If the user may not read the key "quorumwise", the read still counts, but clientv3 logs the denial.
func Ready(ctx context.Context, cli *clientv3.Client) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("quorumwise: cannot tell whether etcd has a quorum: %w", err)
	}
	if isClosed(cli) {
		return errClosed
	}
	conn := cli.ActiveConnection()
	if hasQuorum(ctx, conn) && conn.GetState() == connectivity.Ready {
		return nil
	}
	err := readThroughQuorum(ctx, pb.NewKVClient(conn))
	if err == nil {
		return nil
	}
	over, cancel := context.WithCancel(ctx)
	cancel() // The reasons are those known by now.
	return fmt.Errorf("quorumwise: no etcd member with a quorum can be reached%s: %w", reasons(picker.Snapshot(over, conn)), err)
}

// hasQuorum has the members checked only if none that is checked anyway, as for a watch, shows a quorum.
func hasQuorum(ctx context.Context, conn *grpc.ClientConn) bool {
	s := picker.LastSnapshot(ctx, conn)
	return s != nil && (showsQuorum(s) || showsQuorum(picker.Snapshot(ctx, conn)))
}

func showsQuorum(s *prober.Snapshot) bool {
	passes := func(m Member) bool { return !m.Outdated && (m.State == Healthy || m.Draining) }
	return s != nil && s.Lost.IsZero() && slices.ContainsFunc(s.Members, passes)
}

// readThroughQuorum does not require a leader. A member that is cut off would then refuse the read before it can move.
func readThroughQuorum(ctx context.Context, kv pb.KVClient) error {
	limited, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	_, err := kv.Range(limited, &pb.RangeRequest{Key: []byte(picker.Name), CountOnly: true})
	switch err = rpctypes.Error(err); {
	case err == nil, membership.IsAuthError(err):
		return nil // etcd checks the token once it has reached its quorum, and only then does clientv3 log in again.
	case ctx.Err() != nil:
		return ctx.Err()
	case limited.Err() != nil:
		return fmt.Errorf("no answer to a linearizable read within %v", readyTimeout)
	}
	return err
}

// reasons lists in parentheses what is known against each member.
func reasons(s *prober.Snapshot) string {
	if s == nil || len(s.Members) < 2 {
		return ""
	}
	var all []string
	for _, m := range s.Members {
		reason := m.Reason
		if reason == "" {
			reason = "it has not passed its latest quorum check"
		}
		all = append(all, m.Endpoint+": "+reason)
	}
	return " (" + strings.Join(all, "; ") + ")"
}
