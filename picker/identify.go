package picker

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v4"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	identifyTimeout  = 3 * time.Second
	maxIdentifyDelay = 2 * time.Second
	// lookupTimeout keeps a slow DNS server from holding up a connection. The address is then used.
	lookupTimeout = 200 * time.Millisecond
)

var errLeftItsName = errors.New("the name no longer resolves to this address")

// identification asks who answers on one data connection.
type identification struct {
	cancel context.CancelFunc
	record prober.Endpoint                   // set if the address may be used only while its server name resolves to it
	who    atomic.Pointer[membership.Report] // empty after a failed attempt
}

// result returns false until the first attempt has ended. The receiver may be nil.
func (i *identification) result() (membership.Report, bool) {
	if i == nil || i.who.Load() == nil {
		return membership.Report{}, false
	}
	return *i.who.Load(), true
}

// run asks until the member answers or ctx ends, and calls changed after each attempt.
func (i *identification) run(ctx context.Context, conn grpc.ClientConnInterface, changed func()) {
	delays := backoff.NewExponentialBackOff(backoff.WithMaxInterval(maxIdentifyDelay), backoff.WithMaxElapsedTime(0))
	_ = backoff.Retry(func() error {
		if hasLeftItsName(ctx, i.record) {
			return errLeftItsName
		}
		attempt, cancel := context.WithTimeout(ctx, identifyTimeout)
		defer cancel()
		who, err := membership.Identify(attempt, conn)
		i.who.Store(&who)
		changed()
		return err
	}, backoff.WithContext(delays, ctx))
}

// hasLeftItsName looks the name up for each new connection, as the official client does. Discovery's
// answer can be older, and IDs do not show a switch to another installation of the same manifest.
func hasLeftItsName(ctx context.Context, e prober.Endpoint) bool {
	address, notIP := netip.ParseAddrPort(e.Address)
	name, _, noName := net.SplitHostPort(e.ServerName)
	if notIP != nil || noName != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	current, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	return err == nil && !slices.ContainsFunc(current, func(ip netip.Addr) bool { return ip.Unmap() == address.Addr().Unmap() })
}
