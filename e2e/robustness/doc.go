// Package robustness is for contributors, and runs the traffic and the validators of etcd's robustness suite under the
// faults of package cluster. It does so with the quorumwise client and through the gateway's gRPC mode. It is a module
// of its own, so that users of quorumwise do not inherit the dependencies of etcd's tests.
//
// In this directory, on a Unix system:
//
//	go test -v -run Robustness/kubernetes/leader-cut
//
// A test that fails keeps the members' logs, and a report in the format of etcd's suite.
package robustness
