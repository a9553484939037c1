package simulation

import (
	"slices"
	"testing"
)

func TestOnlyTheLockClientOfAMemberMayLeak(t *testing.T) {
	const (
		closedByMember = "v3.(*watchGRPCStream).close(0xa0)\n\twatch.go:448\ncreated by simulation/member.closeLockClient in goroutine 1"
		ofMember       = "v3.(*watchGRPCStream).serveSubstream(0xa0, 0x1, 0x2)\n\twatch.go:835"
		closedByApp    = "v3.(*watchGRPCStream).close(0xb0)\n\twatch.go:448\ncreated by load.Start in goroutine 2"
		ofApp          = "v3.(*watchGRPCStream).serveSubstream(0xb0, 0x1, 0x2)\n\twatch.go:835"
	)
	got := withoutLockClients([]string{ofMember, closedByApp, closedByMember, ofApp})
	if want := []string{closedByApp, ofApp}; !slices.Equal(got, want) {
		t.Errorf("got the leaks %q, want %q", got, want)
	}
}
