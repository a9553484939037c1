package scenario

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	// catchUpEntries replaces the 5,000 entries that etcd keeps for a member that is behind.
	catchUpEntries = 100
	// missedWrites outnumber those, and the 512 messages that a leader sends without an answer.
	missedWrites = 900
	// concurrentWrites lets etcd commit them in batches.
	concurrentWrites = 100
	// clientsFollow is the time in which clients find a new leader, or connect to a restarted member.
	clientsFollow = 2 * time.Second
)

// eventFlags are what etcd needs for the draws of a simulated seed. dir gets the key of the tokens.
func eventFlags(p draw.Plan, dir string) (flags []string, err error) {
	if p.Has(draw.Snapshot) {
		flags = append(flags, "--snapshot-catchup-entries", strconv.Itoa(catchUpEntries))
	}
	if !p.Timers.AreDefault() {
		// The election timeout is in [cluster.Config], because the shims need it too.
		flags = append(flags, "--heartbeat-interval", fmt.Sprint(p.Timers.HeartbeatInterval.Milliseconds()))
	}
	if p.StreamLimit > 0 {
		flags = append(flags, fmt.Sprint("--max-concurrent-streams=", p.StreamLimit))
	}
	if p.Compaction > 0 {
		flags = append(flags, "--auto-compaction-retention", p.Compaction.String())
	}
	if p.JWT {
		key := filepath.Join(dir, "jwt.key")
		// etcd rounds a JWT's expiry down to a whole second. With one second more, no token lasts less than the plan says.
		flags = append(flags, "--auth-token", fmt.Sprintf("jwt,sign-method=HS256,priv-key=%s,ttl=%v", key, draw.TokenTTL+time.Second))
		err = os.WriteFile(key, []byte("not a secret"), 0o600)
	}
	return flags, err
}

// eventActs returns the acts of the kinds that only the simulation draws.
func (r *run) eventActs(kind draw.Kind) []Act {
	switch kind {
	case draw.Snapshot:
		return []Act{both(cut(failing(r.aimed)), 0, r.outrunTarget)}
	case draw.RestartAndLead:
		return []Act{r.restartAndLead}
	case draw.RollingRestart:
		return []Act{rolling(func(ctx context.Context, s *Stage, m *cluster.Member) error {
			_, err := failing(m)(ctx, s)
			return errors.Join(err, restart(ctx, s, m))
		})}
	case draw.Replacement:
		return []Act{r.replaceTarget}
	case draw.UsersChange:
		return []Act{asRoot(changeUsers)}
	case draw.PasswordReset:
		return []Act{asRoot(resetPassword)}
	case draw.NATForgets:
		return []Act{forgetConnections}
	case draw.GatewayRestart:
		return []Act{r.stopGateway}
	case draw.NarrowLink:
		return []Act{r.impairPath(cluster.Fault{BitsPerSecond: draw.NarrowBandwidth})}
	case draw.LargePacketsLost:
		return []Act{r.impairPath(large)}
	case draw.TargetRepliesLost:
		return []Act{r.loseReplies(failing(r.aimed))}
	case draw.AllRepliesLost:
		return []Act{r.loseReplies(nil)}
	case draw.FullDatabase:
		return []Act{alarm(pb.AlarmType_NOSPACE)}
	case draw.CorruptAlarm:
		return []Act{alarm(pb.AlarmType_CORRUPT)}
	case draw.SlowDisks:
		return []Act{slowDisks(draw.SlowSync)}
	case draw.QuorumLost:
		return []Act{cutAll}
	case draw.Outage:
		return []Act{outage}
	case draw.FullLinks:
		return []Act{r.fillLinks}
	}
	panic("no act for the fault: " + kind)
}

func alarm(kind pb.AlarmType) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) { return fault.RaiseAlarm(ctx, s.aimed, kind) }
}

func cutAll(_ context.Context, s *Stage) (func() error, error) {
	s.hitLeader = true
	return fault.CutAll(s.Cluster)
}

// impairPath applies a fault between the applications and the target, and keeps the seed's RTT.
func (r *run) impairPath(f cluster.Fault) Act {
	rtt := r.scenario.plan.RTT
	f.Delay = rtt / 2
	return func(ctx context.Context, s *Stage) (func() error, error) {
		_, err := clients(failing(r.aimed), f)(ctx, s)
		return func() error { return s.setRTT(ctx, rtt) }, err
	}
}

// loseReplies drops what a member sends to the applications, and keeps the seed's RTT. A nil target means all members.
func (r *run) loseReplies(of Target) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		members, err := s.hitOrAll(ctx, of)
		if err != nil {
			return nil, err
		}
		var links []fault.Link
		for _, m := range members {
			for _, app := range Hosts {
				links = append(links, fault.Link{From: m.Name, To: app})
			}
		}
		_, err = fault.SetLinks(s.Network, links, drop)
		return func() error { return s.setRTT(ctx, r.scenario.plan.RTT) }, err
	}
}

// replaceTarget puts the new member as far from the applications as the others. Otherwise a client that happens to
// reach it would be faster than one that does not.
func (r *run) replaceTarget(ctx context.Context, s *Stage) (func() error, error) {
	heal, err := replace(failing(r.aimed))(ctx, s)
	return heal, errors.Join(err, s.setRTT(ctx, r.scenario.plan.RTT))
}

// outrunTarget writes until the log no longer has what the partitioned target lacks.
func (r *run) outrunTarget(ctx context.Context, _ *Stage) (func() error, error) {
	other := r.aimedFirst(r.Cluster.Members())[1].Client()
	put := func() error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := other.Put(ctx, "filler", "") // No watch covers this key.
		return err
	}
	for put() != nil { // The target may have led.
		if !clock.Sleep(ctx, beatInterval) {
			return nil, ctx.Err()
		}
	}
	var writes errgroup.Group
	writes.SetLimit(concurrentWrites)
	if limit := r.scenario.plan.StreamLimit; limit > 0 {
		writes.SetLimit(min(concurrentWrites, limit)) // More would wait for a stream beyond their deadline.
	}
	for range missedWrites {
		writes.Go(put)
	}
	return nil, writes.Wait()
}

// sharedFollower returns a follower that both applications use. Behind a shared endpoint the official client has a
// single connection, which is at the target, so the target has to give up the leadership if it has that.
func (r *run) sharedFollower(ctx context.Context, s *Stage) (*cluster.Member, error) {
	if !r.scenario.plan.Topology.Shared() || !slices.Contains(s.Cluster.Members(), s.aimed) {
		return lastFollower(ctx, s)
	}
	other, err := follower(ctx, s)
	if err != nil || other == s.aimed {
		return other, err
	}
	err = s.Cluster.Transfer(ctx, other)
	clock.Sleep(ctx, clientsFollow)
	return s.aimed, err
}

// restartAndLead gives the leadership to a member that has forgotten all simple tokens.
func (r *run) restartAndLead(ctx context.Context, s *Stage) (func() error, error) {
	m, err := s.hit(ctx, r.sharedFollower)
	if err != nil {
		return nil, err
	}
	m.Etcd().Kill()
	clock.Sleep(ctx, faultGap)
	if err := errors.Join(m.Start(), m.Ready(ctx)); err != nil {
		return nil, err
	}
	clock.Sleep(ctx, clientsFollow)
	return nil, s.Cluster.Transfer(ctx, m)
}

func asRoot(change func(context.Context, *clientv3.Client) error) Act {
	return func(ctx context.Context, s *Stage) (func() error, error) {
		m, err := leader(ctx, s)
		if err != nil {
			return nil, err
		}
		return nil, change(ctx, m.Client())
	}
}

// changeUsers raises the revision of the auth store several times, and takes nothing from the applications.
func changeUsers(ctx context.Context, root *clientv3.Client) error {
	name := fmt.Sprint("newcomer-", rand.Uint64())
	_, userErr := root.UserAdd(ctx, name, "password")
	_, roleErr := root.RoleAdd(ctx, name)
	_, grantErr := root.UserGrantRole(ctx, cluster.AppUser, name)
	return errors.Join(userErr, roleErr, grantErr)
}

// resetPassword ends all tokens of the applications, which can log in again.
func resetPassword(ctx context.Context, root *clientv3.Client) error {
	_, err := root.UserChangePassword(ctx, cluster.AppUser, cluster.AppPassword)
	return err
}

func forgetConnections(_ context.Context, s *Stage) (func() error, error) {
	for _, host := range Hosts {
		s.options.simulation.ForgetConnections(host)
	}
	return nil, nil
}

// gatewayStopTimeout is more than the gateway gives the calls in flight.
const gatewayStopTimeout = 5 * time.Second

// stopGateway sends SIGTERM, as a service manager does. A gateway that is killed cannot tell its clients where to resume.
func (r *run) stopGateway(ctx context.Context, _ *Stage) (func() error, error) {
	r.gateway.Stop(gatewayStopTimeout)
	return func() error {
		_, err := r.startGateway(ctx, Hosts[load.Ours])
		return err
	}, nil
}

// setLag delays what the lagging follower hears from its peers. That is the target, unless the target led.
func (r *run) setLag() (err error) {
	plan, members := r.scenario.plan, r.aimedFirst(r.Cluster.Members())
	if plan.Lag == 0 || !slices.Contains(members, r.aimed) {
		return nil
	}
	lagging := members[0]
	if plan.TargetLeads {
		lagging = members[1]
	}
	for _, peer := range members {
		if peer != lagging {
			err = errors.Join(err, r.Network.Set(peer.Name, lagging.Name, cluster.Fault{Delay: plan.Lag}))
		}
	}
	return err
}
