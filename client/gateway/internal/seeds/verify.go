package seeds

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sync/errgroup"
)

// Verify fails if a seed is the gateway's own listener, or if none resolves. The error names the flag.
// It returns nil as soon as ctx ends, because the resolver would first wait for an answer or its timeout.
func (s Source) Verify(ctx context.Context, seeds List, listener net.Addr) error {
	result := make(chan error, 1)
	go func() { result <- s.verify(ctx, seeds, listener) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return nil
	}
}

func (s Source) verify(ctx context.Context, seeds List, listener net.Addr) error {
	var lookups errgroup.Group
	failures := make([]error, len(seeds))
	for i, seed := range seeds {
		lookups.Go(func() error {
			var ips []string
			ips, failures[i] = net.DefaultResolver.LookupHost(ctx, seed.Host)
			if slices.ContainsFunc(ips, func(ip string) bool { return PointsAt(net.JoinHostPort(ip, seed.Port), listener) }) {
				return fmt.Errorf("%s: %s is this gateway itself: name members of etcd, or choose another --listen-addr", s.flag(), seed.Address())
			}
			return nil
		})
	}
	if err := lookups.Wait(); err != nil {
		return err
	}
	if !slices.Contains(failures, nil) {
		return fmt.Errorf("%s: no host name resolves, correct them or the DNS: %w", s.flag(), failures[0])
	}
	return nil
}

// PointsAt reports whether a connection to an IP address and port would reach the listener.
func PointsAt(address string, listener net.Addr) bool {
	listen, isTCP := listener.(*net.TCPAddr)
	target, err := netip.ParseAddrPort(address)
	if !isTCP || err != nil || int(target.Port()) != listen.Port {
		return false
	}
	ip := net.IP(target.Addr().AsSlice())
	if !listen.IP.IsUnspecified() {
		return ip.Equal(listen.IP)
	}
	own, _ := net.InterfaceAddrs() // Without them, loopback is still recognized.
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
