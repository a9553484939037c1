# Reads the output of go test -v, and prints each alternative of the -run pattern in $PATTERN for which no test has passed.

$1 == "---" && $2 ~ /^(PASS|SKIP):$/ {
	if ($2 == "PASS:") passed[$3] = 1
	# A test passes even if all its subtests skip, so only those count.
	for (name = $3; sub("/[^/]*$", "", name);) has_subtests[name] = 1
}

# As in go test, each part between slashes has to match the name at its level.
function matches(name, pattern,    names, parts, depth, i) {
	depth = split(pattern, parts, "/")
	if (split(name, names, "/") < depth) return 0
	for (i = 1; i <= depth; i++) if (names[i] !~ parts[i]) return 0
	return 1
}

function has_passed(pattern,    name) {
	for (name in passed) if (!(name in has_subtests) && matches(name, pattern)) return 1
	return 0
}

END {
	# A pattern with parentheses counts as one alternative, so the steps use none.
	count = split(ENVIRON["PATTERN"], alternatives, ENVIRON["PATTERN"] ~ /[(]/ ? "\n" : "|")
	for (n = 1; n <= count; n++) if (!has_passed(alternatives[n])) print alternatives[n]
}
