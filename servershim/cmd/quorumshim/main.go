// Quorumshim is for operators, and keeps etcd clients away from members that have lost their quorum.
//
// Usage:
//
//	quorumshim COMMAND [flags]
//
// The commands are:
//
//	gateway  run a proxy that provides failover for etcd clients in any language
//	serve    run beside one member, and publish its health over the gRPC health protocol
//	status   show the members' health, or whether one can be taken down
//	drain    move clients away from a member while a maintenance command runs
//	version  print the version
//
// Run "quorumshim COMMAND --help" for the flags and examples of a command.
package main

import (
	"os"

	"github.com/quorumwise/quorumwise/servershim/cmd/quorumshim/command"
)

func main() { os.Exit(command.Run(os.Args[1:])) }
