# This is the baseline. Users can upgrade from it with the steps in the changelog.
last_release=9024351a

# These packages have a promise of compatibility.
promised=(client client/gateway servershim servershim/inproc healthsvc e2e/partitiontest e2e/cluster)

# This directory gets the source of the baseline. Go's build cache serves that only at the path where it was compiled.
released=${XDG_CACHE_HOME:-$HOME/.cache}/quorumwise/releases/$last_release

# need_history RELEASE skips the step in a source archive, and in a shallow clone that lacks the release.
# The hosted workflows name their steps, so a skip fails there.
need_history() {
	[ -e .git ] || skip "this step builds an earlier commit, and a source archive has no git history"
	need git git
	if ! git cat-file -e "$1^{commit}"; then
		[ "$(git rev-parse --is-shallow-repository)" = true ] || fail "the git history lacks the release $1"
		skip "this shallow clone lacks the release $1; run: git fetch --unshallow"
	fi
}

# unpack_release puts the source of the last release into $released, unless an earlier run has.
unpack_release() {
	need_history "$last_release"
	if [ ! -d "$released" ]; then
		local partial
		mkdir -p "${released%/*}"
		partial=$(mktemp -d "$released.XXXXXX")
		git archive "$last_release" | tar -x -C "$partial"
		mv "$partial" "$released"
	fi
}
