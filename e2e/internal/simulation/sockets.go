package simulation

import "github.com/quorumwise/quorumwise/e2e/internal/virtual"

// Sockets lets a test itself listen and dial at a host, as for a proxy of its own.
func (n *Network) Sockets(host string) virtual.Sockets { return n.wires.NewProcess(host) }
