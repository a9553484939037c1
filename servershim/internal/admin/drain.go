package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

const (
	// minTransferTimeout covers the election that a leadership transfer starts.
	minTransferTimeout = 5 * time.Second
	// recoveryTimeout is how long a member may take to regain quorum after maintenance.
	recoveryTimeout = time.Minute
)

// Drain keeps clients away from one member until it is ended.
type Drain struct {
	Member Member

	client   *Client
	progress io.Writer
	announce sync.Once // Names the cluster after the first survey.
	release  func()    // Nil if no shim holds the drain.
}

// Drain moves the leadership and the clients away from a member, if the cluster can do without it.
// Clients get drainTime to move. Each step is reported to progress, as one line in one write. The drain outlasts ctx,
// because interrupted maintenance may take a while to stop: call [Drain.End].
func (c *Client) Drain(ctx context.Context, member string, drainTime time.Duration, progress io.Writer) (*Drain, error) {
	d := &Drain{client: c, progress: progress}
	if err := d.vacate(ctx, member); err != nil {
		return nil, err
	}
	if d.Member.Quorum && d.Member.Leader == 0 {
		fmt.Fprintf(progress, "the leader is unknown, so %s keeps the leadership if it has it: give a --user with the role root\n", d.Member)
	}
	if err := d.moveClients(ctx, drainTime); err != nil {
		d.End()
		return nil, DegradedError{fmt.Errorf("cannot drain %s: %w", d.Member, err)}
	}
	// Meanwhile another member may have failed or begun to drain, or this one may lead again.
	if err := d.vacate(ctx, member); err != nil {
		d.End()
		return nil, err
	}
	return d, nil
}

// End lets clients use the member again.
func (d *Drain) End() {
	if d.release != nil {
		d.release()
	}
}

// vacate finds the member, checks that it may leave, and transfers its leadership if it has that.
func (d *Drain) vacate(ctx context.Context, member string) error {
	members, err := d.client.SurveyCluster(ctx)
	if err != nil {
		return err
	}
	d.announce.Do(func() { fmt.Fprintln(d.progress, "checking", d.client.describe()) })
	if d.Member, err = Find(members, member); err != nil {
		return err
	}
	if !d.Member.HasEndpoint() {
		return fmt.Errorf("%s has not started yet", d.Member)
	}
	if err := MayLeave(members, d.Member); err != nil {
		return err
	}
	if d.Member.IsLeader() && !d.Member.outvoted {
		return d.transferLeadership(ctx, successor(members, d.Member))
	}
	return nil
}

func (d *Drain) transferLeadership(ctx context.Context, to Member) error {
	err := d.client.moveLeader(ctx, d.Member.Endpoint, to.ID)
	if err == nil {
		fmt.Fprintf(d.progress, "transferred the leadership to %s\n", to)
		return nil
	}
	reason := membership.Explain(err)
	if membership.IsAuthError(err) {
		reason = "permission denied: give a --user with the role root"
	}
	return DegradedError{fmt.Errorf("cannot transfer the leadership from %s to %s: %s", d.Member, to, reason)}
}

func (c *Client) moveLeader(ctx context.Context, leader endpoint.Endpoint, to membership.ID) error {
	conn, err := open(ctx, c.config, leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	login, err := c.loginFor(ctx, conn)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, max(c.config.Timeout, minTransferTimeout))
	defer cancel()
	_, err = pb.NewMaintenanceClient(login.Conn(conn)).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: uint64(to)})
	return err
}

func (d *Drain) moveClients(ctx context.Context, drainTime time.Duration) error {
	if shim := d.Member.Shim; shim.Location == NoShim {
		reason := d.Member.Reason
		if shim.Err != nil {
			reason = membership.Explain(shim.Err)
		}
		fmt.Fprintf(d.progress, "%s has no shim, so clients are not told to move (%s)\n", d.Member, reason)
		return nil
	}
	if err := d.hold(ctx); err != nil {
		return err
	}
	fmt.Fprintf(d.progress, "waiting %v for clients to leave %s\n", drainTime, d.Member)
	select {
	case <-time.After(drainTime):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// hold opens the stream that makes the shim report draining, and waits for its confirmation.
func (d *Drain) hold(ctx context.Context) error {
	config := d.client.config
	conn, err := config.Dialer.Dial(d.Member.Shim.Address)
	if err != nil {
		return err
	}
	holdCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	confirmed, refused := make(chan struct{}), make(chan error, 1)
	var holder sync.WaitGroup
	holder.Go(func() { refused <- healthsvc.HoldDrain(holdCtx, conn, sync.OnceFunc(func() { close(confirmed) })) })
	d.release = func() {
		cancel()
		holder.Wait()
		conn.Close()
	}
	select {
	case <-confirmed:
		return nil
	case err := <-refused:
		return errors.New(membership.Explain(err))
	case <-time.After(config.Dialer.Timeout + config.Timeout):
		return fmt.Errorf("its shim at %s does not answer", d.Member.Shim.Address)
	}
}

// AwaitRecovery waits until the member has quorum again. If ctx has ended it checks once. It asks
// the member, because the shim may not have noticed yet that the member was down.
func (d *Drain) AwaitRecovery(ctx context.Context) error {
	var state healthsvc.State
	retries := backoff.NewExponentialBackOff(backoff.WithInitialInterval(100*time.Millisecond),
		backoff.WithMaxInterval(500*time.Millisecond), backoff.WithMaxElapsedTime(recoveryTimeout))
	err := backoff.Retry(func() error {
		state, _, _ = d.client.check(context.WithoutCancel(ctx), d.Member.Endpoint)
		if state.Quorum || state.Learner {
			return nil
		}
		return errors.New(state.Reason)
	}, backoff.WithContext(retries, ctx))
	if err != nil {
		return DegradedError{fmt.Errorf("%s is not back: %s", d.Member, state.Reason)}
	}
	fmt.Fprintf(d.progress, "%s is back\n", d.Member)
	return nil
}
