package scenario

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// startDrawnApps starts both applications, which find the target by themselves.
func (r *run) startDrawnApps(ctx context.Context) error {
	plan, members := r.scenario.plan, r.aimedFirst(r.Cluster.Members())
	if err := r.Cluster.SetTargets(members...); err != nil {
		return err
	}
	r.observer.keepBusy(members[len(members)-1], plan.ValueSize, plan.Deletes)
	if size := plan.Habits.LargeReadSize; size > 0 {
		if _, err := r.observer.client.Put(ctx, habit.LargeKey, strings.Repeat(" ", size)); err != nil {
			return fmt.Errorf("write the value for the large reads: %w", err)
		}
	}
	if err := r.writeListedKeys(ctx); err != nil {
		return err
	}
	if err := r.issueDrawnCerts(); err != nil {
		return err
	}
	return r.startApps(ctx, load.Ours, load.Official)
}

// issueDrawnCerts gives the applications and the gateway the certificate that the plan needs.
func (r *run) issueDrawnCerts() (err error) {
	plan, commonName := r.scenario.plan, r.commonName()
	switch {
	case plan.Obstacle == draw.CertificateExpired:
		const quorumsToStart = 400 // Each login and each first write of a worker needs one.
		timeToConnect := 4*time.Second + quorumsToStart*(plan.Trip()-plan.RTT)
		r.certsExpire = time.Now().Add(timeToConnect)
		r.certs, err = r.Cluster.IssueExpiringCert(commonName, timeToConnect)
	case plan.TLS:
		r.certs, err = r.Cluster.IssueCert(commonName)
	}
	return err
}

func (r *run) commonName() string {
	if plan := r.scenario.plan; plan.Auth && plan.Habits.Stubs.Wire.API == wire.JSON {
		return "" // With passwords, etcd refuses JSON under a certificate that has one.
	}
	return "client"
}

// applyLatent is the warm-up of a seed. The RTT begins only here, because clientv3 creates one watch
// per round trip.
func (r *run) applyLatent(ctx context.Context) error {
	plan := r.scenario.plan
	if err := errors.Join(r.setRTT(ctx, plan.RTT), r.setLag()); err != nil {
		return err
	}
	clock.Sleep(ctx, time.Second)
	r.runSteadily(ctx)
	revision := r.observer.revision()
	if err := r.applyObstacle(ctx); err != nil {
		return fmt.Errorf("arrange that %s: %w", plan.Obstacle, err)
	}
	clock.Sleep(ctx, busyWatchLag(plan))
	if plan.Compacted {
		if err := r.observer.compact(ctx, revision); err != nil {
			return fmt.Errorf("compact before the fault: %w", err)
		}
	}
	return nil
}

// busyWatchLag is how long the busy watches can need to pass a revision. The verdict relies on their having passed the compacted one.
func busyWatchLag(plan *draw.Plan) time.Duration {
	lag := time.Second + plan.RTT
	if plan.Habits.Stubs.Wire.Usage.Watches == wire.StreamPerResponse {
		const trips = 8 // Such a client connects, logs in and creates a watch for each response, and the first one can be too early.
		lag += trips * plan.RTT
	}
	return lag
}

// refusingNetwork can make the members refuse new connections.
type refusingNetwork interface {
	RefuseClients() error
	AcceptClients() error
}

func (r *run) applyObstacle(ctx context.Context) error {
	switch r.scenario.plan.Obstacle {
	case draw.ConnectionsRefused:
		network, ok := r.Network.(refusingNetwork)
		if !ok {
			return errors.New("needs --network relay")
		}
		return network.RefuseClients()
	case draw.CertificateExpired:
		clock.Sleep(ctx, time.Until(r.certsExpire))
	case draw.PermissionRevoked:
		// The applications keep all keys that they use, except that of load.Profile.OutsideWatch.
		const unbounded = "\x00"
		root, readWrite := r.observer.client, clientv3.PermissionType(clientv3.PermReadWrite)
		if _, err := root.RoleGrantPermission(ctx, cluster.AppUser, "/", clientv3.GetPrefixRangeEnd("/"), readWrite); err != nil {
			return err
		}
		_, err := root.RoleRevokePermission(ctx, cluster.AppUser, unbounded, unbounded)
		return err
	}
	return nil
}
