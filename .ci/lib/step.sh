# Every script in .ci/steps begins by reading this file. It then runs at the top of the repository, and ends at the first error.
set -euo pipefail
step=$(basename "$0")
cd "$(dirname "$0")/../.."
top=$PWD

# Most of the time goes into compiling and simulating, which this trades for memory.
export GOGC=${GOGC:-400}

# Debian leaves these directories out of an ordinary user's PATH.
PATH=$PATH:/usr/sbin:/sbin

# .ci/run gives its steps one directory. A step that is run by itself makes its own.
work=${QUORUMWISE_CI_DIR:-}
if [ -z "$work" ]; then
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
fi

fail() {
	echo "$step: $*" >&2
	exit 1
}

# skip REASON ends a step that this machine cannot run. That fails .ci/run only if the step was named.
skip() {
	echo "$step: $*" >&2
	exit 77
}

# reject MESSAGE FINDINGS fails if there are findings.
reject() {
	[ -z "$2" ] || fail "$1:"$'\n'"$2"
}

. .ci/lib/install.sh
. .ci/lib/tests.sh
