# These functions run tests and scenarios.

# require_passes ARGUMENT... reads the verbose output of tests that ran with these arguments. go test succeeds if a pattern
# matches nothing and if every test skips, so this fails unless each alternative of the pattern has a test that passed.
require_passes() {
	local argument previous= pattern=. unmatched
	for argument in "$@"; do
		case $previous in -run | -test.run) pattern=$argument ;; esac
		previous=$argument
	done
	unmatched=$(PATTERN=$pattern awk -f "$top/.ci/lib/unmatched.awk")
	reject "these patterns match no test, or only tests that skipped" "$unmatched"
}

# run_tests PACKAGE FLAG... runs a package's tests, with its acceptance tests. Unlike go test, it links them only once
# for all steps, and never takes a result from the cache. Without -test.v, it shows their output only after a failure.
run_tests() {
	local package=$1 program=$work/${1##*/}.test log=$work/$step.log
	shift
	if [ ! -e "$program" ]; then
		# A step in the background may be linking the same program.
		go test -c -vet=off -tags acceptance -ldflags=-w -o "$program.$step" "./$package"
		mv "$program.$step" "$program"
	fi
	if [[ " $* " == *" -test.v "* ]]; then
		(cd "$package" && "$program" -test.timeout 10m "$@") | tee "$log" || return
	elif ! (cd "$package" && "$program" -test.timeout 10m -test.v "$@") >"$log" 2>&1; then
		cat "$log"
		return 1
	fi
	require_passes "$@" <"$log"
}

# recorded_test ARGUMENT... is go test, and leaves its results for the step guarantees.
recorded_test() {
	local record
	record=$(mktemp "$work/tests.XXXXXX")
	go run gotest.tools/gotestsum@v1.13.0 --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile "$record" -- "$@" || return
	recorded_results "$record" | require_passes "$@"
}

# recorded_results RECORD... prints the lines of go test -v that say which tests have passed or skipped.
recorded_results() {
	grep -ahoE '"Output":" *--- (PASS|SKIP): [^ ]+' "$@" | cut -d'"' -f4
}

# simulate FLAG... plays scenarios or seeds in virtual time.
simulate() {
	run_tests e2e/internal/simulation/search -test.timeout 1h -test.v -test.run '^TestSimulation$' "$@"
}

# recorded_simulation PATTERNS simulates named scenarios, and leaves their results for the step guarantees.
recorded_simulation() {
	simulate -scenarios "$1" | tee -a "$work/scenarios"
}

# scenarios ARGUMENT... plays scenarios or seeds on real processes.
scenarios() {
	local report
	report=$(mktemp -d)
	QUORUMWISE_CHECK_WARNINGS=1 go run ./e2e/partition run --parallel 2 "$@" --report "$report" || fail "the report and the logs are in $report"
	rm -rf "$report"
}
