# test_programs FLAG... provides etcdctl, python3-etcd3gw, websocket-client, and Patroni with PostgreSQL, and runs the tests in e2e/programs.
test_programs() {
	local python=/usr/bin/python3 root=$work/patroni package
	"$python" -c 'import etcd3gw' 2>/dev/null || install_missing "the Python module etcd3gw" python3-etcd3gw
	"$python" -c 'import websocket' 2>/dev/null || install_missing "the Python module websocket" python3-websocket
	need curl curl
	[ -d "$work/etcd-client" ] || unpack_package etcd-client
	"$python" -c 'import cdiff, click, dateutil, etcd, prettytable, psutil, psycopg2, yaml' 2>/dev/null ||
		install_missing "a Python module that Patroni needs" python3-{cdiff,click,dateutil,etcd,prettytable,psutil,psycopg2,yaml}
	if [ ! -d "$root" ]; then
		for package in patroni postgresql-15 postgresql-client-15; do
			unpack_package "$package" patroni
		done
		chmod a+x "$work" # Under root, Patroni runs as nobody.
	fi
	"$root/usr/lib/postgresql/15/bin/postgres" --version 2>/dev/null ||
		install_missing "a library that PostgreSQL needs" libicu72 libldap-2.5-0 libxml2
	QUORUMWISE_ETCDCTL=$work/etcd-client/usr/bin/etcdctl QUORUMWISE_PYTHON=$python QUORUMWISE_PATRONI=$root run_tests e2e/programs -test.v "$@"
}

# install_patroni4 installs Patroni 4 from PyPI into $work/patroni4. Its other modules are those of test_programs.
install_patroni4() {
	/usr/bin/python3 -c 'import pip' 2>/dev/null || install_missing pip python3-pip
	/usr/bin/python3 -m pip install --quiet --root-user-action ignore --no-deps --target "$work/patroni4" patroni==4.1.6 ydiff==1.4.2
}
