//go:build acceptance && linux

package programs

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// The ports that a node of RabbitMQ opens by default.
const (
	epmdPort         cluster.Port = 4369
	amqpPort         cluster.Port = 5672
	distributionPort cluster.Port = 25672
)

// rabbitCluster has TLS, and certificates with the host names of the page, because RabbitMQ verifies no IP address.
var rabbitCluster = cluster.Config{TLS: true, ServerNames: func(defaults []string) []string { return append(defaults, memberNames...) }}

// memberNames are the host names by which a direct node dials the members.
var memberNames = []string{"a.test", "b.test", "c.test"}

// A running node only renews the lease of its registration, which shows no wait. So the test also has it
// repeat the lookup with which a booting node finds its peers. The direct node stays with the first member that it
// reaches, which is the target. The gateway sends these lookups to all members in turn.
func TestRabbitMQ(t *testing.T) {
	root := setting(t, "QUORUMWISE_RABBITMQ")
	compare(t, program{
		start: func(in *instance) {
			// With the shortest lease that RabbitMQ allows, the registration outlasts a cut only if it is renewed.
			node := startErlang(in, root).startRabbitMQ(in, in.name, "cluster_formation.etcd.node_ttl = 15")
			in.work(reads, func(ctx context.Context) error { return node.lists(ctx, "rabbit_peer_discovery_etcd list_nodes", node) })
			in.inspect = func(f *figures, _ time.Time) {
				if !node.isRegistered() {
					f.losses = append(f.losses, "the node's registration is lost")
				}
			}
		},
		cluster:       rabbitCluster,
		cutLength:     20 * time.Second,
		failoverLimit: slowFailover,
	})
}

// A booting node takes a lock, lists its peers and registers. RabbitMQ states the content-length of each of these calls.
func TestRabbitMQNodeJoinsItsPeerDuringACut(t *testing.T) {
	root := setting(t, "QUORUMWISE_RABBITMQ")
	skipIfShort(t)
	t.Parallel()
	s := newStage(t, rabbitCluster)
	s.gateway.start()
	first, second := s.newInstance("first", s.gateway.address), s.newInstance("second", s.gateway.address)
	vm := startErlang(first, root)
	nodes := []*rabbitNode{vm.startRabbitMQ(first, "orders")}
	s.inject(fault.Cut, s.leader())
	nodes = append(nodes, vm.startRabbitMQ(second, "orders"))
	for _, node := range nodes {
		must(t, node.lists(s.setupContext(), "rabbit_nodes all_running", nodes...))
		if !node.isRegistered() {
			t.Errorf("%s is not registered", node.name)
		}
	}
}

// erlang is an unpacked Erlang with a private epmd, the daemon by which its nodes find each other's ports.
type erlang struct {
	root, bin string
	cookie    string // It is the password for calls between nodes.
	env       []string
}

// startErlang runs epmd as a child of the test. A node would start it as a daemon, which outlives the test.
func startErlang(in *instance, root string) *erlang {
	vm := &erlang{root: root, bin: onlyMatch(in, root+"/usr/lib/erlang/erts-*/bin"), cookie: rand.Text()}
	home := in.TempDir()

	// Erlang resolves names from this file alone, and so asks no DNS server.
	hosts := "{lookup, [file]}.\n{host, {127,0,0,1}, [\"localhost\"]}.\n"
	for i, address := range hostPorts(in.cluster.Members()) {
		ip, _, err := net.SplitHostPort(address)
		must(in, err)
		hosts += fmt.Sprintf("{host, {%s}, [%q]}.\n", strings.ReplaceAll(ip, ".", ","), memberNames[i])
	}
	must(in, os.WriteFile(filepath.Join(home, "inetrc"), []byte(hosts), 0o600))

	vm.env = append(linkErl(in, root, home), "PATH="+home+":/usr/bin:/bin",
		"LANG=C.UTF-8", "ERL_INETRC="+filepath.Join(home, "inetrc"), "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT="+in.port(epmdPort),
		// Unlike RabbitMQ's own variables, this one also reaches the helper nodes that it starts. It keeps the
		// port for other nodes on loopback, and the socket that the syslog client opens during a boot.
		"ERL_FLAGS=-start_epmd false -setcookie "+vm.cookie+
			" -kernel inet_dist_use_interface {127,0,0,1} -syslog protocol {rfc3164,udp,[{ip,{127,0,0,1}}]}",
	)
	in.spawn("epmd", vm.command(home, filepath.Join(vm.bin, "epmd")))
	in.await("epmd answers", func() bool { return vm.command(home, filepath.Join(vm.bin, "epmd"), "-names").Run() == nil })
	return vm
}

// linkErl puts erl into a directory, and returns the variables that it needs. Debian's script of that name only works
// at its installed path. It sets these variables and runs erlexec.
func linkErl(t testing.TB, root, directory string) (env []string) {
	bin := onlyMatch(t, root+"/usr/lib/erlang/erts-*/bin")
	must(t, os.Symlink(filepath.Join(bin, "erlexec"), filepath.Join(directory, "erl")))
	return []string{"ROOTDIR=" + root + "/usr/lib/erlang", "BINDIR=" + bin, "EMU=beam", "PROGNAME=erl"}
}

func (vm *erlang) command(home, program string, args ...string) *exec.Cmd {
	cmd := command(home, program, args...)
	cmd.Env = append(cmd.Env, vm.env...)
	return cmd
}

func onlyMatch(t testing.TB, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if len(paths) != 1 {
		t.Fatalf("want one %s, found %q (error: %v)", pattern, paths, err)
	}
	return paths[0]
}

// rabbitNode is a running node of RabbitMQ.
type rabbitNode struct {
	*instance
	vm      *erlang
	name    string // It is the node's name in Erlang.
	key     string // The node registers under this key in etcd.
	address string // Other nodes call it here.
}

// startRabbitMQ boots a node of the named RabbitMQ cluster. The settings are further lines for its configuration.
func (vm *erlang) startRabbitMQ(in *instance, clusterName string, settings ...string) *rabbitNode {
	node := &rabbitNode{instance: in, vm: vm, name: in.name + "@localhost", address: in.listen(in.name, distributionPort)}
	node.key = "/rabbitmq/discovery/rabbitmq/clusters/" + clusterName + "/nodes/" + node.name
	home, config := in.TempDir(), rabbitConfig(in, clusterName)+strings.Join(settings, "\n")+"\n"
	must(in, os.WriteFile(filepath.Join(home, "rabbitmq.conf"), []byte(config), 0o600))
	must(in, os.WriteFile(filepath.Join(home, "plugins"), []byte("[rabbitmq_peer_discovery_etcd].\n"), 0o600))

	cmd := vm.command(home, onlyMatch(in, vm.root+"/usr/lib/rabbitmq/lib/*/sbin/rabbitmq-server"))
	cmd.Env = append(cmd.Env, "RABBITMQ_NODENAME="+node.name, "RABBITMQ_DIST_PORT="+in.port(distributionPort), "RABBITMQ_LOGS=-",
		"RABBITMQ_CONFIG_FILE="+home+"/rabbitmq.conf", "RABBITMQ_ENABLED_PLUGINS_FILE="+home+"/plugins",
		"RABBITMQ_MNESIA_BASE="+home, "RABBITMQ_LOG_BASE="+home,
		// These files do not exist. Naming them keeps the node from reading those of an installed RabbitMQ.
		"RABBITMQ_CONF_ENV_FILE="+home+"/none", "RABBITMQ_ADVANCED_CONFIG_FILE="+home+"/none.config", "RABBITMQ_CONFIG_FILES="+home+"/none.d",
		// With this, the script becomes the node instead of its parent, so that killing the process ends the node.
		"RUNNING_UNDER_SYSTEMD=true")
	in.process = in.spawn(in.name, cmd)
	in.await(node.name+" boots", func() bool {
		if hasExited(in.process) {
			in.Fatalf("%s has exited instead of booting", node.name)
		}
		return strings.Contains(in.process.Output(), "Server startup complete")
	})
	return node
}

// rabbitConfig adapts the page's configuration to an instance.
func rabbitConfig(in *instance, clusterName string) string {
	const endpointLine = "cluster_formation.etcd.endpoints.%d = %s\n"
	var extra, endpoints string
	certs := in.cluster.Certs()
	if in.isDirect() {
		for i, address := range hostPorts(in.cluster.Members()) {
			_, port, err := net.SplitHostPort(address)
			must(in, err)
			endpoints += fmt.Sprintf(endpointLine, i+1, net.JoinHostPort(memberNames[i], port))
		}
		// The members require a client certificate, which the gateway lends to its own clients.
		extra = fmt.Sprintf("cluster_formation.etcd.ssl_options.certfile = %s\ncluster_formation.etcd.ssl_options.keyfile = %s\n", certs.Cert, certs.Key)
	} else {
		endpoints = fmt.Sprintf(endpointLine, 1, strings.Replace(in.gateway.address, "127.0.0.1", "localhost", 1))
	}
	return replace(in, recipe(in, "RabbitMQ"), fmt.Sprintf(endpointLine, 1, "localhost:23790"), endpoints, "orders", clusterName,
		"/etc/rabbitmq/ca.pem", certs.CA, "127.0.0.1:5672", in.listen(in.name, amqpPort)) + extra
}

// lists calls a function in the node, given as its module and name. It fails unless the result names all the wanted nodes.
// It uses erl_call, because rabbitmqctl starts a virtual machine for each call, which takes longer than a failover.
func (n *rabbitNode) lists(ctx context.Context, function string, wanted ...*rabbitNode) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(n.vm.root, "usr/lib/erlang/bin/erl_call"),
		"-address", n.address, "-R", "-c", n.vm.cookie, "-a", function)
	cmd.Env = n.vm.env
	result, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", function, err, result)
	}
	for _, node := range wanted {
		if !strings.Contains(string(result), node.name) {
			return fmt.Errorf("%s lacks %s: %s", function, node.name, result)
		}
	}
	return nil
}

func (n *rabbitNode) isRegistered() bool {
	resp, err := n.admin.Get(n.setupContext(), n.key, clientv3.WithCountOnly())
	must(n, err)
	return resp.Count == 1
}
