# What these commits offered has to keep working.
releases=(eba8bf5 00099d6 a1c0de1 30de249 0fda215 31e6106 59650d0)

# Go's build cache serves a release only at the path where it was compiled.
released=${XDG_CACHE_HOME:-$HOME/.cache}/quorumwise/releases

# unpack RELEASE puts the source of a release into $released/RELEASE, unless an earlier run has.
unpack() {
	need git git
	git cat-file -e "$1^{commit}" || fail "this clone lacks commit $1; run: git fetch --unshallow"
	if [ ! -d "$released/$1" ]; then
		local partial
		mkdir -p "$released"
		partial=$(mktemp -d "$released/partial.XXXXXX")
		git archive "$1" | tar -x -C "$partial"
		mv "$partial" "$released/$1"
	fi
}
