//go:build acceptance

// Package programs is for contributors, and tests unchanged programs behind "quorumshim gateway --grpc", with the
// configurations of docs/programs.md. Each program runs twice on one cluster, direct and through the gateway, and both
// meet the same fault.
//
//	.ci/run programs
//
// That step installs the programs and sets these variables. A test whose variable is not set is skipped.
//
//	QUORUMWISE_PYTHON    a Python that has the modules etcd3gw and websocket
//	QUORUMWISE_PATRONI   a directory into which Debian's Patroni and PostgreSQL are unpacked
//	QUORUMWISE_PATRONI4  a directory into which pip has installed Patroni 4, with --target
//	QUORUMWISE_ETCD      the program etcd
//	QUORUMWISE_ETCDCTL   the program etcdctl
//	QUORUMWISE_VAULT     the program vault
//	QUORUMWISE_COREDNS   the program coredns
//	QUORUMWISE_TRAEFIK   the program traefik
//	QUORUMWISE_SEAWEEDFS the program weed
//	QUORUMWISE_RABBITMQ  a directory into which Debian's RabbitMQ and Erlang are unpacked
//	QUORUMWISE_APISERVER the program kube-apiserver, which is set up as in docs/kubernetes.md
//
// The step "libraries" builds the drivers in testdata, which use the Java and Rust clients, and sets these:
//
//	QUORUMWISE_JETCD     a directory with the jars of jetcd, and the classes of the Java driver
//	QUORUMWISE_OLD_JETCD the same for jetcd 0.7.7
//	QUORUMWISE_JETCD_073 the same for jetcd 0.7.3
//	QUORUMWISE_RUST      the Rust driver
//
// QUORUMWISE_QUORUMSHIM and QUORUMWISE_WATCH_ETCD name programs to run instead of the built-in quorumshim and etcd.
// With -short, only the short cases of the JSON API run. With -v, the tests print their figures.
package programs
