# These functions and names serve the steps that test other releases of etcd than that of go.mod.

# These compare our answers to the lock RPCs with those of a member.
lock_parity_tests='^TestLockRPCs|^TestLockIsSharedWithEtcdsOwn|^TestUnlockWorksWhenTheDatabaseIsFull'
# These compare the gateway's answers in the JSON API with those of a member.
json_parity_tests='^TestJSONParity'

# build_etcd MINOR compiles the release that .ci/etcd/MINOR pins into $work/etcd-MINOR, unless an earlier step has.
# Leaving out optimization saves a quarter of the time. The packages that other steps compile too keep it, to share the cache.
build_etcd() {
	[ -e "$work/etcd-$1" ] ||
		go -C ".ci/etcd/$1" build -gcflags='all=-N -l -dwarf=false' -gcflags={std,google.golang.org/protobuf/...}= -ldflags=-w -o "$work/etcd-$1" .
}

# test_etcd MINOR plays a partition on that release, and compares the JSON API with its own.
test_etcd() {
	build_etcd "$1"
	"$work/etcd-$1" --version
	scenarios follower-cut --etcd "$work/etcd-$1"
	QUORUMWISE_WATCH_ETCD=$work/etcd-$1 run_tests e2e/acceptance -test.run "$json_parity_tests"
}
