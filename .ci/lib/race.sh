# These names and functions divide the tests between the steps "race" and "more_race".
need gcc gcc libc6-dev
need_fault_tools
export CGO_ENABLED=1

# The race detector makes etcd too slow for the time limits of these packages. They have steps of their own.
too_slow='e2e/(acceptance|maintenance|partition|pods|programs)'
# These packages and tests start no goroutine, so the race detector would add nothing to the step "test".
sequential='e2e/(judge|report|scenario|internal/(draw|verdict))|picker/internal/(recipe|stream/resume)'
sequential_tests='^TestRules$|^TestOutageHidesOnlyTheLogLinesThatItExplains$|^TestOverloadEjectsNobodyAtAClientWithoutCalls$'
# These tests of client, prober and discovery repeat the same checks for a long virtual time.
long_tests='^TestTheSecondLossIsFoundAsSoonAsTheFirst$|^TestLongOutage$|^TestChangesTellOfMembersLeaderAndWarnings$'
long_tests+='|^TestFirstQuestionAfterARestWaitsForOneRound$|^TestMemberThatStopsWhileAnotherRecoversIsNotBlamedOnTheNetwork$'
long_tests+='|^TestClientReturnsToAMemberWhoseAddressAStrangerHasTaken$|^TestWritesBeforeTheNewLeaderIsKnown$'
long_tests+='|^TestLossOfAMemberSendsNoCallToAnExcludedCluster$|^TestWriteAfterARestWaitsForNoRound$'
long_tests+='|^TestClientThatIsAskedRegularlyIsCurrent$|^TestLoadBalancersAreFoundSoonAfterAStartInAnElection$'
long_tests+='|^TestBadAnswersCauseBoundedWork$|^TestMissingLeaderIsFoundSoonAfterDNSHasIt$|^TestWritesWhileShimsAreWrong$'

# No other step can use what is compiled for the race detector, and its reports need no debug information.
race_flags=(-race -gcflags=all=-dwarf=false -vet=off -count=1 -short -tags acceptance)

# concurrent_packages PATTERN... prints those of the packages that the race detector has to test.
concurrent_packages() {
	go list -tags acceptance -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@" | grep -vE "/($too_slow|$sequential)\$"
}
