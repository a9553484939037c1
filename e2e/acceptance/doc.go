// Package acceptance holds the tests on real etcd that take too long for a plain "go test":
//
//	go test -tags acceptance ./e2e/acceptance
//
// Most of them run in the simulation, or with -real on real processes. The others always need real processes.
// With -short, the slowest of those are skipped.
package acceptance
