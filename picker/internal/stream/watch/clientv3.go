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

// clientv3 is the [client] for the official client's Watcher in this process. Unlike a client of the gateway, it can be made
// to log in.
type clientv3 struct {
	stream    *stream
	injection compat.Injection // The rest of a response that takes several messages. Only receive uses it.
}

// openForClientv3 opens a watch stream for clientv3. open makes its first gRPC stream, and reopen the replacements.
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

// onRejection has clientv3 log in if a new token may get the watch accepted. The rejection is held back until a replacement
// with that token has tried.
func (c *clientv3) onRejection(a *attempt, r *pb.WatchResponse, of resume.Creation) (sameCluster bool) {
	switch {
	case a.token.renewing || !a.token.loginMayHelp(time.Now(), r, of):
	case a == c.stream.newest():
		a.renewToken()
	case of == resume.New:
		a.state.HoldRejections(true) // Only a rejection by the replacement is final.
		defer a.state.HoldRejections(false)
	}
	return a.state.OnResponse(r)
}

// prepareReplacement first makes clientv3 cancel the watches that the application has abandoned, so that they do not move.
func (c *clientv3) prepareReplacement() send.Options {
	c.stream.session.ConfirmWatches()
	return send.Options{}
}

// receive returns the session's next response. A kind of response that etcd never sends is translated into messages that
// have the intended effect on clientv3, see [compat.Injection].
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

// renewToken has clientv3 log in, in the background, and then opens a replacement with the new token. The member's
// rejections are held back meanwhile. If the login fails, the client gets them.
//
// It is called after a rejection for which [tokenState.loginMayHelp].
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
