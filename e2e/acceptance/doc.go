// Package acceptance holds the tests on real etcd that take too long for a plain "go test":
//
//	go test -tags acceptance ./e2e/acceptance
//
// With -short, the slowest tests are skipped.
package acceptance
