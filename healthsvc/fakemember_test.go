package healthsvc_test

import (
	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
)

func init() {
	healthsvc.ListenInMemory = func() healthsvc.MemoryListener { return fakemember.Listen() }
}
