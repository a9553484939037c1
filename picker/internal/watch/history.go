package watch

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/resume"
	"github.com/quorumwise/quorumwise/picker/internal/route"
)

const (
	// historyCheckTimeout limits one check before a stream is reopened. It is then repeated.
	historyCheckTimeout = 10 * time.Second
	// historyCheckLifetime is how long a check stays valid. No cluster is restored in less time.
	historyCheckLifetime = time.Second
	// staleTokenAfter is how long a read waits before its token is taken for the cause.
	staleTokenAfter = 2 * time.Second
	// keyReadConcurrency limits the reads in flight that bridge a compaction.
	keyReadConcurrency = 16
)

var (
	errCheckAgain = status.Error(codes.Unavailable, "quorumwise: the check must be repeated")
	errBehind     = errors.New("quorumwise: the member is behind the watch stream")
)

// prepareResume makes sure that the cluster still has the history that the watches have seen. As a
// side effect, clientv3 renews an expired token, so a failover needs no login otherwise.
func (s *watchStream) prepareResume() error {
	ctx, cancel := context.WithTimeout(s.ctx, historyCheckTimeout)
	defer cancel()
	err := s.checkCompaction(ctx)
	if errors.Is(err, errBehind) || errors.Is(err, rpctypes.ErrCompacted) {
		// The member reports a compaction to the watches that it affects; the others continue.
		err = s.checkContinuity(ctx)
	}
	switch {
	case err == nil || canReopen(err) || isNoLeader(err):
		return err
	case ctx.Err() != nil:
		return errCheckAgain
	}
	return errResumeInClient
}

// checkCompaction returns rpctypes.ErrCompacted if a watch would not survive a move. It first
// advances the watches whose keys have not changed.
func (s *watchStream) checkCompaction(ctx context.Context) error {
	if err := s.observe(ctx, s.compactionCheck()); !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	s.readKeys(ctx)
	if err := s.observe(ctx, s.compactionCheck()); err == nil || errors.Is(err, errBehind) {
		return err
	}
	return rpctypes.ErrCompacted
}

// checkContinuity returns errBehind if the cluster was restored or replaced. Only a linearizable
// read tells that from a member that lags, but it needs a leader, so it comes second.
func (s *watchStream) checkContinuity(ctx context.Context) error {
	key := s.compactionCheck().GetKey()
	if key == nil {
		return errResumeInClient
	}
	if err := s.observe(ctx, &pb.RangeRequest{Key: key, CountOnly: true, Serializable: true}); !errors.Is(err, errBehind) {
		return err
	}
	return s.observe(ctx, &pb.RangeRequest{Key: key, CountOnly: true})
}

func (s *watchStream) compactionCheck() *pb.RangeRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session.CompactionCheck()
}

// observe makes a read and shows its header to the session. A nil request means that there is
// nothing to resume.
func (s *watchStream) observe(ctx context.Context, request *pb.RangeRequest) error {
	if request == nil {
		return errResumeInClient
	}
	r, err := s.readWithValidToken(ctx, request)
	switch rpctypes.Error(err) {
	case rpctypes.ErrCompacted:
		return rpctypes.ErrCompacted
	case rpctypes.ErrFutureRev:
		return errBehind
	case nil:
		s.withSession(func(session *resume.Session) {
			if !session.Observe(r.GetHeader()) {
				err = errBehind
			}
		})
	}
	return err
}

// readWithValidToken logs in if a read gets no answer, as clientv3 does before it reopens a stream.
// A restored member does not refuse an old token, but waits for the raft index in it.
func (s *watchStream) readWithValidToken(ctx context.Context, request *pb.RangeRequest) (*pb.RangeResponse, error) {
	kv := pb.NewKVClient(s.conn)
	first, cancel := context.WithTimeout(ctx, staleTokenAfter)
	defer cancel()
	r, err := kv.Range(first, request, grpc.WaitForReady(true))
	if !route.EndsLikeAContext(err) || ctx.Err() != nil {
		return r, err
	}
	_ = compat.LogIn(ctx, s.conn) // The old token may be valid although the password no longer is.
	return kv.Range(ctx, request, grpc.WaitForReady(true))
}

// readKeys advances the watches of unchanged keys. A failed read leaves its watch as it is.
func (s *watchStream) readKeys(ctx context.Context) {
	var reads []resume.KeyRead
	s.withSession(func(session *resume.Session) { reads = session.KeyReads() })
	var group errgroup.Group
	group.SetLimit(keyReadConcurrency)
	for _, read := range reads {
		if ctx.Err() != nil {
			break
		}
		group.Go(func() error {
			r, err := pb.NewKVClient(s.conn).Range(ctx, read.Request)
			if err == nil {
				s.withSession(func(session *resume.Session) { session.OnKeyRead(read, r, s.current.clusterKeptRunning()) })
			}
			return err
		})
	}
	_ = group.Wait()
}

// clusterKeptRunning reports whether a restore since the start of the stream is ruled out.
func (a *attempt) clusterKeptRunning() bool {
	since := a.stream.RunningSince()
	return since != nil && since.Sub(a.opened) < historyCheckLifetime
}
