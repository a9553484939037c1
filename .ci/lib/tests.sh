# These functions run tests and scenarios.

# run_tests PACKAGE FLAG... runs a package's tests, with its acceptance tests. Unlike go test, it links them only once
# for all steps, and never takes a result from the cache.
run_tests() {
	local package=$1 program=$work/${1##*/}.test
	shift
	if [ ! -e "$program" ]; then
		# A step in the background may be linking the same program.
		go test -c -vet=off -tags acceptance -ldflags=-w -o "$program.$step" "./$package"
		mv "$program.$step" "$program"
	fi
	(cd "$package" && "$program" -test.timeout 10m "$@")
}

# recorded_test ARGUMENT... is go test, and leaves its results for the step guarantees.
recorded_test() {
	go run gotest.tools/gotestsum@v1.13.0 --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile "$(mktemp "$work/tests.XXXXXX")" -- "$@"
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
