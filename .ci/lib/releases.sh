# What these commits offered has to keep working.
releases=(eba8bf5 00099d6 a1c0de1 30de249 0fda215 31e6106 59650d0 1394029 91dcebe 067d3fc 5796fea 1f32b3f c63a6f0)
last_release=${releases[${#releases[@]} - 1]}

# Go's build cache serves a release only at the path where it was compiled.
released=${XDG_CACHE_HOME:-$HOME/.cache}/quorumwise/releases

# need_history RELEASE skips the step in a source archive, and in a shallow clone that lacks the release.
# The hosted workflows name their steps, so a skip fails there.
need_history() {
	[ -e .git ] || skip "this step builds earlier releases, and a source archive has no git history"
	need git git
	if ! git cat-file -e "$1^{commit}"; then
		[ "$(git rev-parse --is-shallow-repository)" = true ] || fail "the git history lacks the release $1"
		skip "this shallow clone lacks the release $1; run: git fetch --unshallow"
	fi
}

# unpack RELEASE puts the source of a release into $released/RELEASE, unless an earlier run has.
unpack() {
	need_history "$1"
	if [ ! -d "$released/$1" ]; then
		local partial
		mkdir -p "$released"
		partial=$(mktemp -d "$released/partial.XXXXXX")
		git archive "$1" | tar -x -C "$partial"
		mv "$partial" "$released/$1"
	fi
}
