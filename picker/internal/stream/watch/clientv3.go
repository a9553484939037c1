package watch

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
)

// clientv3 is the official client in this process. It can be asked to log in.
type clientv3 struct {
	stream    *stream
	injection compat.Injection // Only receive uses it.
}

func openForClientv3(ctx context.Context, conn grpc.ClientConnInterface, open, reopen send.Opener) (*stream, error) {
	s := newStream(ctx, conn, reopen)
	s.client = &clientv3{stream: s}
	if err := s.start(send.StreamConfig{Open: open}); err != nil {
		return nil, err
	}
	return s, nil
}

func (*clientv3) beforeRequest() {}

func (*clientv3) beforeResponse(*attempt, *send.Stream, *pb.WatchResponse) {}

func (c *clientv3) onRejection(a *attempt, r *pb.WatchResponse, of resume.Creation) (sameCluster bool) {
	switch {
	case a.token.renewing || !a.token.loginMayHelp(time.Now(), r, of):
	case a == c.stream.newest():
		a.renewToken()
	case of == resume.New:
		a.state.HoldRejections(true) // The replacement has the last word.
		defer a.state.HoldRejections(false)
	}
	return a.state.OnResponse(r)
}

func (*clientv3) onStaleToken(a *attempt) { a.renewToken() }

func (c *clientv3) prepareReplacement() send.Options {
	c.stream.session.ConfirmWatches()
	return send.Options{}
}

// receive injects the responses that etcd has no form for, see [compat.Injection].
func (c *clientv3) receive(message *pb.WatchResponse) error {
	for !c.injection.Next(message) {
		r, err := c.stream.nextResponse()
		switch {
		case err != nil:
			return err
		case r.Kind == resume.Plain:
			fill(message, r.WatchResponse)
			return nil
		case r.Kind == resume.Confirmation:
			r.Created = true
		}
		c.injection = compat.Inject(r.WatchResponse)
	}
	return nil
}

// renewToken logs in and opens a replacement. If the login is refused, so are the watches.
func (a *attempt) renewToken() {
	s := a.owner
	a.token.renewing = true
	a.state.HoldRejections(true)
	s.running.Go(func() {
		err := compat.LogIn(a.ctx, s.conn)
		for send.CanReopen(err) && send.Sleep(a.ctx, maxReopenPause) {
			err = compat.LogIn(a.ctx, s.conn)
		}
		a.update(func() {
			next := a.token.afterLogin(time.Now())
			if err == nil && a == s.newest() {
				s.openReplacement(forToken, next)
			}
			a.token.renewing, a.token.loggedIn = false, next.loggedIn
			if a.isInUse() {
				a.state.HoldRejections(false)
			}
		})
	})
}
