package report

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// LogPrefix begins the library's lines in the log.
const LogPrefix = "quorumwise: "

// Log writes warnings that last as long as their client, and so need no [warn.Board].
func Log(logger *slog.Logger, warnings ...prober.Warning) {
	warn.Changes[prober.Warning, prober.Cause]{Raised: warnings}.Log(logger, LogPrefix)
}

// causeClientv3Changed means that the program was built with a release of clientv3 whose internals differ from those that
// package compat expects.
const causeClientv3Changed prober.Cause = "clientv3_changed"

// Clientv3Changed returns one warning if any assumption about clientv3 is broken, and otherwise none.
func Clientv3Changed(broken compat.Broken) []prober.Warning {
	if len(broken) == 0 {
		return nil
	}
	detail := fmt.Sprintf("this release of clientv3 does not work as quorumwise expects, because it breaks the assumptions %q", broken)
	if !broken.AllowsMovingWatches() {
		detail += "; watches do not fail over"
	}
	if !broken.AllowsDiscovery() {
		detail += "; members behind a shared endpoint are not discovered"
	}
	return []prober.Warning{{
		Cause:  causeClientv3Changed,
		Detail: detail,
		Remedy: "upgrade quorumwise, or use the release of go.etcd.io/etcd/client/v3 that its go.mod names",
	}}
}

// CausePolicyReplaced means that a later dial option has replaced the service config that selects our policy.
const CausePolicyReplaced prober.Cause = "policy_replaced"

// PolicyReplaced is the snapshot of a channel that has our interceptors but another policy. It must not be changed.
var PolicyReplaced = &prober.Snapshot{Warnings: []prober.Warning{{
	Cause:  CausePolicyReplaced,
	Detail: "a later dial option replaced the load-balancing policy, so there is no failover",
	Remedy: "put client.DialOptions() after grpc.WithDefaultServiceConfig, or use client.New",
}}}

// ReplacedChannels reports the channels that were dialed with one set of our options, but use another policy. No policy
// of ours runs for them, so an interceptor has to do it. The zero value is ready for use, and it is safe for concurrent use.
type ReplacedChannels struct {
	targets sync.Map // The set of the targets of the open channels that have been reported.
	logOnce sync.Once
}

// Add gives a channel the report [PolicyReplaced] until it is closed, so that the client's health and the metrics show
// it as unprotected. It logs the warning for the first channel only.
func (c *ReplacedChannels) Add(cc *grpc.ClientConn, logger *slog.Logger) {
	if _, reported := c.targets.LoadOrStore(cc.Target(), true); reported {
		return
	}
	c.logOnce.Do(func() { Log(logger, PolicyReplaced.Warnings...) })
	report := &Report{snapshot: PolicyReplaced}
	Gauges.Add(report)
	report.List(cc.CanonicalTarget())
	go func() {
		for state := cc.GetState(); state != connectivity.Shutdown; state = cc.GetState() {
			cc.WaitForStateChange(context.Background(), state)
		}
		Gauges.Remove(report)
		report.Unlist(cc.CanonicalTarget())
		c.targets.Delete(cc.Target())
	}()
}
