// Package acceptance is for contributors, and holds the tests against etcd that take too long for a plain "go test":
//
//	go test -tags acceptance ./e2e/acceptance
//
// Most of them run in a simulation, where etcd runs inside the test process on a virtual network and clock. The flag
// -real runs them on real processes instead. The other tests always need real processes, and -short skips the slowest
// of those.
//
// The package exports nothing. To test an application, start with [github.com/quorumwise/quorumwise/e2e/partitiontest].
package acceptance
