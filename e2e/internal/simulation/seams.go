package simulation

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	_ "unsafe" // for go:linkname

	"github.com/spf13/cobra"
	_ "go.etcd.io/etcd/client/v3" // for go:linkname
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation/memnet"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
	"github.com/quorumwise/quorumwise/picker"
	_ "github.com/quorumwise/quorumwise/servershim/cmd/quorumshim/command" // for go:linkname
)

// This file reaches the unexported names of other packages that stand between them and the operating system.

//go:linkname newCommand github.com/quorumwise/quorumwise/servershim/cmd/quorumshim/command.newCommand
func newCommand() *cobra.Command

//go:linkname execute github.com/quorumwise/quorumwise/servershim/cmd/quorumshim/command.execute
func execute(ctx context.Context, root *cobra.Command, args []string) int

//go:linkname gatewayListen github.com/quorumwise/quorumwise/client/gateway.netListen
var gatewayListen func(network, address string) (net.Listener, error)

//go:linkname gatewayDialer github.com/quorumwise/quorumwise/client/gateway.dialerBeside
var gatewayDialer func(net.Listener) virtual.Dial

//go:linkname shimListen github.com/quorumwise/quorumwise/servershim.netListen
var shimListen func(network, address string) (net.Listener, error)

//go:linkname ownerOfPeer github.com/quorumwise/quorumwise/healthsvc.ownerOfPeer
var ownerOfPeer func(local, peer netip.AddrPort) (uid int, err error)

//go:linkname scraperDial github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics.dialContext
var scraperDial func(dialer *net.Dialer, ctx context.Context, network, address string) (net.Conn, error)

// addGlobalDialOptions is a func(...grpc.DialOption), whose options precede those of every channel.
//
//go:linkname addGlobalDialOptions google.golang.org/grpc/internal.AddGlobalDialOptions
var addGlobalDialOptions any

// neverDone is what the context of a Watcher returns from Done. It is made outside any bubble, so a wait for it
// stops virtual time. Nil means the same to package context.
//
//go:linkname neverDone go.etcd.io/etcd/client/v3.valCtxCh
var neverDone chan struct{}

// current is the network of the bubble that runs.
var current atomic.Pointer[Network]

var errNoBubble = errors.New("this program has run a simulation, and so has no real sockets: use simulation.Run")

// replaceSockets changes the process for good. It must be called outside a bubble.
func replaceSockets() {
	neverDone = nil
	gatewayListen, shimListen = listenForOwner, listenForOwner
	gatewayDialer = func(lis net.Listener) virtual.Dial { return picker.Dialer(memnet.ProcessOf(lis).Dial) }
	ownerOfPeer = func(_, _ netip.AddrPort) (int, error) { return os.Geteuid(), nil }
	scraperDial = func(_ *net.Dialer, ctx context.Context, _, address string) (net.Conn, error) {
		return dialFromOutside(ctx, address)
	}
	addGlobalDialOptions.(func(...grpc.DialOption))(grpc.WithContextDialer(dialFromOutside))

	// The first lookup makes channels that all later ones use, so it must not happen in a bubble.
	cluster.UseDNS()
	_, _ = net.DefaultResolver.LookupHost(context.Background(), "nobody.test")

	// A gateway tunes the garbage collector for a process of its own, unless this variable is set.
	if os.Getenv("GOGC") == "" {
		os.Setenv("GOGC", strconv.Itoa(gcPercent))
		debug.SetGCPercent(gcPercent)
	}
}

// gcPercent trades memory for speed. The heap of a run is small, and its garbage is not.
const gcPercent = 200

func dialFromOutside(ctx context.Context, address string) (net.Conn, error) {
	n := current.Load()
	if n == nil {
		return nil, errNoBubble
	}
	return n.Dialer(virtual.Outside)(ctx, address)
}

func listenForOwner(_, address string) (net.Listener, error) {
	n := current.Load()
	if n == nil {
		return nil, errNoBubble
	}
	owner, err := n.ownerOf(address)
	if err != nil {
		return nil, err
	}
	return owner.sockets.Listen(address)
}
