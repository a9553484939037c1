package picker

import (
	"fmt"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/prober"
)

// causeClientv3Changed means that the program was built with a release of clientv3 whose internals differ from those we know.
const causeClientv3Changed prober.Cause = "clientv3_changed"

// changedClientv3 returns the warning for the assumptions that do not hold, or none.
func changedClientv3(broken compat.Broken) []prober.Warning {
	if len(broken) == 0 {
		return nil
	}
	detail := fmt.Sprintf("this release of clientv3 does not work as quorumwise expects %q", broken)
	if !broken.AllowsMovingWatches() {
		detail += "; watches do not fail over"
	}
	if !broken.AllowsDiscovery() {
		detail += "; members behind a shared endpoint are not discovered"
	}
	return []prober.Warning{{
		Cause:  causeClientv3Changed,
		Detail: detail,
		Remedy: "upgrade quorumwise, or use the release of go.etcd.io/etcd/client/v3 that its go.mod names",
	}}
}
