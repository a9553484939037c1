package healthsvc

import "time"

const (
	// slowDiskFloor is well above the 10 ms that etcd recommends as the limit for a WAL fsync.
	slowDiskFloor = 25 * time.Millisecond
	// slowDiskFactor leaves room for the ordinary differences between disks of one kind.
	slowDiskFactor = 4
)

// SlowDisk reports whether a member's [State.DiskLatency] is clearly worse than that of another
// member: at least 25 ms, and at least four times as high. It is false if either is unknown.
func SlowDisk(latency, other time.Duration) bool {
	return other > 0 && latency >= slowDiskFloor && latency/slowDiskFactor >= other
}
