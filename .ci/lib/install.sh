# These functions provide the programs that a step needs.

is_root() { [ "$(id -u)" = 0 ]; }

update_package_lists() {
	if is_root && [ ! -e "$work/package-lists-updated" ]; then
		apt-get update -qq
		touch "$work/package-lists-updated"
	fi
}

# install_missing WHAT PACKAGE... installs the Debian packages that provide something, or says how to.
install_missing() {
	local what=$1
	shift
	if ! is_root || ! command -v apt-get >/dev/null; then
		fail "$what is missing; on Debian, run: sudo apt-get install $*"
	fi
	update_package_lists
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}

# need PROGRAM PACKAGE... installs Debian packages unless the program exists.
need() {
	command -v "$1" >/dev/null || install_missing "$@"
}

# need_fault_tools installs what injects network and disk faults. Without root, those tests skip themselves.
need_fault_tools() {
	if is_root; then
		need ip iproute2
		need nft nftables
		need mkfs.ext4 e2fsprogs
	fi
}

# unpack_package NAME [DIRECTORY] unpacks a Debian package into $work/DIRECTORY, or $work/NAME. Installing it would start a server.
unpack_package() {
	command -v apt-get >/dev/null || fail "this step needs Debian's package $1"
	update_package_lists
	(cd "$work" && apt-get download -qq "$1" && dpkg -x "$1"_*.deb "${2:-$1}")
}

# unpack_from_conda DIRECTORY PACKAGE... installs packages of conda-forge into $work/DIRECTORY.
unpack_from_conda() {
	command -v micromamba >/dev/null || skip "this step installs ${*:2} from conda-forge, and needs micromamba"
	micromamba create -y -q -p "$work/$1" --override-channels -c conda-forge "${@:2}"
}
