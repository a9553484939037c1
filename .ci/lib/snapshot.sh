# test_snapshot builds a release into bin/release without publishing it, and tests this machine's files.
test_snapshot() {
	[ "$(go env GOHOSTOS)" = linux ] || fail "this step installs the deb in a temporary directory, and needs Linux"
	need git git
	need dpkg dpkg
	need systemd-analyze systemd
	recorded_test ./.ci/release/relink
	.ci/tool goreleaser release --snapshot --clean --skip docker
	QUORUMWISE_RELEASE=$PWD/bin/release run_tests e2e/acceptance -test.v -test.run '^TestInstalled'
}
