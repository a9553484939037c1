package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// scratchPrefix begins every key that a turn writes.
	scratchPrefix = "/scratch/"
	// warmUpLength pays for connections and the growth of the heap, which would otherwise fall on the first round.
	warmUpLength = 50 * time.Millisecond
	// syncTurnFactor makes a turn span several periods of etcd's loop for history, so that its phase matters little.
	syncTurnFactor = 3
)

// turnSetting is what a feature works with during one turn.
type turnSetting struct {
	route  route
	cli    routeClient      // on the route
	admin  *clientv3.Client // directly to the members
	prefix string           // of this turn's keys
}

// key returns keys that no other turn uses, and that sort by their number.
func (s turnSetting) key(i int) string { return fmt.Sprintf("%s%08d", s.prefix, i) }

// turnResult is how one route did in one turn.
type turnResult struct {
	Operations int
	Rate       float64       // operations a second
	CPU        time.Duration // for one operation: of the proxy, or of the caller if there is none
}

// round has a turn of each route that supports the feature.
type round map[routeName]turnResult

// featureResult is the output of a [featureApp].
type featureResult struct {
	WarmUp round
	Rounds []round
}

// featureApp measures one feature on some routes.
type featureApp struct {
	Feature    int // the index in [features]
	Routes     []route
	Members    []string
	Runs       int
	TurnLength time.Duration
	ProfileDir string // Empty means no profiles.
}

func (featureApp) role() string { return "features" }

// run leaves its clients open, since the process ends with it.
func (a featureApp) run() error {
	admin, err := officialClient(a.Members...)
	if err != nil {
		return err
	}
	result := featureResult{WarmUp: round{}}
	var settings []turnSetting
	for _, r := range a.Routes {
		s := turnSetting{route: r, admin: admin}
		if s.cli, err = r.connect(); err != nil {
			return fmt.Errorf("%s: %w", r.Name, err)
		}
		warmUp, err := a.takeTurn(s, warmUpLength, measureTurn)
		if status.Code(err) == codes.Unimplemented {
			continue
		}
		if err != nil {
			return err
		}
		result.WarmUp[r.Name] = warmUp
		settings = append(settings, s)
	}
	if result.Rounds, err = a.measureRounds(settings); err != nil {
		return err
	}
	if err := a.writeProfiles(settings); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

// measureRounds begins each round with another route, because a turn pays for the garbage of the one before.
func (a featureApp) measureRounds(settings []turnSetting) (rounds []round, err error) {
	length := a.TurnLength
	if features[a.Feature].waitsForSync {
		length *= syncTurnFactor
	}
	for run := range a.Runs {
		r := round{}
		for turn := range settings {
			s := settings[(run+turn)%len(settings)]
			if r[s.route.Name], err = a.takeTurn(s, length, measureTurn); err != nil {
				return nil, err
			}
		}
		rounds = append(rounds, r)
	}
	return rounds, nil
}

// turnMeter is [measureTurn], or something that calls it.
type turnMeter func(length time.Duration, concurrent int, call caller) (pace, error)

// takeTurn prepares a turn, measures it, and removes what it has left in the database.
func (a featureApp) takeTurn(s turnSetting, length time.Duration, measure turnMeter) (turnResult, error) {
	ctx, cancel := context.WithTimeout(context.Background(), length+time.Minute)
	defer cancel()
	s.prefix = fmt.Sprintf("%s%08x/", scratchPrefix, rand.Uint32())
	result, err := features[a.Feature].measure(ctx, s, length, measure)
	if err == nil {
		err = cleanUp(ctx, s.admin)
	}
	if err != nil {
		return result, fmt.Errorf("%s: %w", s.route.Name, err)
	}
	return result, nil
}

func (f feature) measure(ctx context.Context, s turnSetting, length time.Duration, measure turnMeter) (turnResult, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call, err := f.prepare(ctx, s)
	if err != nil {
		return turnResult{}, err
	}
	before, err := s.route.cpu()
	if err != nil {
		return turnResult{}, err
	}
	got, err := measure(length, f.concurrent, call)
	if err != nil {
		return turnResult{}, err
	}
	after, err := s.route.cpu()
	batch := max(1, f.batch)
	operations := got.calls * batch
	return turnResult{Operations: operations, Rate: got.rate * float64(batch), CPU: (after - before) / time.Duration(operations)}, err
}

// cpu returns the CPU time so far of the process that the route is judged by.
func (r route) cpu() (time.Duration, error) {
	if r.ProxyPID == 0 {
		return ownCPU(), nil
	}
	return processCPU(r.ProxyPID)
}

// cleanUp removes the leases, keys and history of a turn, so that every turn meets the same database.
func cleanUp(ctx context.Context, admin *clientv3.Client) error {
	deleted, err := admin.Delete(ctx, scratchPrefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	if _, err := admin.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical()); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	leases, err := admin.Leases(ctx)
	if err != nil {
		return err
	}
	var revocations errgroup.Group
	for _, lease := range leases.Leases {
		revocations.Go(func() error {
			_, err := admin.Revoke(ctx, lease.ID)
			if errors.Is(err, rpctypes.ErrLeaseNotFound) {
				return nil // The list came from a member that had not yet applied a revocation.
			}
			return err
		})
	}
	return revocations.Wait()
}
