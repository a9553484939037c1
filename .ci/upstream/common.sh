# Shared by the scripts in this directory, which work in a temporary module that requires this clone.
# Upstream sources come from the module proxy and are patched there. A failure keeps the directory.
set -euo pipefail
export GOWORK=off

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
clone=$(cd "$here/../.." && pwd)

fail() {
	echo "$0: $*" >&2
	exit 1
}

enter_module() {
	work=$(mktemp -d)
	log=$work/test.log
	trap 'if [ $? = 0 ]; then rm -rf "$work"; else echo "the patched sources and test.log are in $work" >&2; fi' EXIT
	cd "$work"
	cp "$clone/go.mod" "$clone/go.sum" .
	local ours=github.com/quorumwise/quorumwise
	go mod edit -module upstream -require "$ours@v0.0.0" -replace "$ours=$clone"
}

# copy_module MODULE@VERSION DIR replaces a module with a copy, because Go does not overlay the module cache.
copy_module() {
	go mod download "$1"
	cp -R "$(go env GOMODCACHE)/$1" "$2"
	chmod -R u+w "$2"
	go mod edit -require "$1" -replace "${1%@*}=./$2"
}

# substitute FILE PATTERN REPLACEMENT edits the only line that matches a basic regular expression.
substitute() {
	[ "$(grep -c "$2" "$1")" = 1 ] || fail "$1 must have one line that matches '$2'; adapt the patch to this version"
	sed -i.orig "s/$2/$3/" "$1"
}

# run_tests ARGUMENT... runs go test, adds its output to the log, and shows failures and each package's result.
# The slowest package takes a minute and a half, so the timeout ends only a hang.
run_tests() {
	go test -mod=mod -vet=off -v -p 1 -count=1 -timeout 5m "$@" | tee -a "$log" |
		grep -aE --line-buffered '^(ok|FAIL)[[:space:]]|^ *--- FAIL: |^panic: '
}

count() { grep -acE "$1" "$log" || true; }

# summarize SUITE ends a run in which nothing failed. It rejects one that tested nothing.
summarize() {
	[ "$(count '^--- PASS: ')" != 0 ] || fail "no test ran; check the arguments"
	if [ "$CLIENT" != official ] && [ "$(count ' (INFO|WARN) quorumwise: ')" = 0 ]; then
		fail "quorumwise logged nothing, so these tests did not use it; select other tests or repair the patch"
	fi
	echo "$1, client $CLIENT: $(count '^--- PASS: ') tests passed ($(count '^ *--- PASS: ') with subtests), $(count '^--- SKIP: ') skipped"
}
