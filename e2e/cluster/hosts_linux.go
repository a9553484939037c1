package cluster

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// hosts is a network of namespaces: one for each host, with an address at a common switch, and one
// for the switch, where no firewall of the machine reaches. The machine has an address there
// too. A fault is a packet filter where the packets arrive. After it, TCP sends what was lost
// at its next attempt: that can take half as long as the fault took.
//
// The namespaces' names tell whose they are, so that the next process removes what one that was
// killed has left.
type hosts struct {
	name   string // of the switch's namespace; those of the hosts begin with it
	subnet string // what all addresses begin with

	mu    sync.Mutex
	known map[string]func() (host, error) // by name; the first call makes the host

	shaping sync.Mutex
	faults  map[direction]Fault // by IP addresses; guarded by shaping

	dns        net.Listener // at the machine's address
	dnsServing sync.WaitGroup
}

type host struct{ namespace, addr string }

const (
	ownNames = "quorumwise-"
	subnets  = 512 // in 198.18.0.0/15, which is reserved for tests of networks
)

// NewHosts returns a network in which every host is a Linux network namespace. Its faults drop real packets, so the
// kernel's retransmissions and timeouts apply. It needs root, iproute2 and nftables.
func NewHosts() (Network, error) {
	h, err := newHosts()
	if err != nil {
		return nil, fmt.Errorf("a network of hosts: %w; run as root on Linux with iproute2 and nftables, or use --network relay", err)
	}
	return h, nil
}

var networks atomic.Uint32 // how many this process has made

func newHosts() (*hosts, error) {
	trial := exec.Command("ip", "-V") // in namespaces of its own: in a container not even root may have some
	trial.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	if err := trial.Run(); err != nil {
		return nil, err
	}
	if _, err := exec.LookPath("nft"); err != nil {
		return nil, err
	}
	removeLeftovers()
	for range subnets {
		made := int(networks.Add(1))
		n := (os.Getpid() + made) % subnets
		h := &hosts{
			name:   fmt.Sprintf("%s%d-%d", ownNames, os.Getpid(), made),
			subnet: fmt.Sprintf("198.%d.%d.", 18+n/256, n%256),
			known:  map[string]func() (host, error){},
			faults: map[direction]Fault{},
		}
		err := h.addSwitch(fmt.Sprintf("quorumwise%d", n))
		if err == nil {
			h.dns, err = net.Listen("tcp", h.subnet+"254:0")
		}
		if err == nil {
			acceptAll(h.dns, &h.dnsServing, serveDNS)
			return h, nil
		}
		h.Close()
		if !strings.Contains(err.Error(), "File exists") {
			return nil, err
		}
	}
	return nil, fmt.Errorf("all %d subnets are taken", subnets)
}

// addSwitch makes the switch and links the machine to it. Who has the link of this name has the subnet.
func (h *hosts) addSwitch(link string) error {
	if err := ip("", "netns add "+h.name,
		"link add "+link+" type veth peer name machine netns "+h.name,
		"addr add "+h.subnet+"254/24 dev "+link,
		"link set "+link+" up"); err != nil {
		return err
	}
	return ip(h.name, "link add switch type bridge", "link set switch up", "link set machine master switch up")
}

// host finds a host, or makes it.
func (h *hosts) host(name string) (host, error) {
	h.mu.Lock()
	get, ok := h.known[name]
	if !ok {
		n := len(h.known) + 1
		get = sync.OnceValues(func() (host, error) { return h.add(n) })
		h.known[name] = get
	}
	h.mu.Unlock()
	return get()
}

func (h *hosts) add(n int) (host, error) {
	port := fmt.Sprintf("port%d", n)
	added := host{fmt.Sprintf("%s-%d", h.name, n), fmt.Sprintf("%s%d", h.subnet, n)}
	if err := ip("", "netns add "+added.namespace); err != nil {
		return host{}, err
	}
	if err := ip(added.namespace, "link set lo up",
		"link add eth0 type veth peer name "+port+" netns "+h.name,
		"addr add "+added.addr+"/24 dev eth0",
		"link set eth0 up"); err != nil {
		return host{}, err
	}
	if err := ip(h.name, "link set "+port+" master switch up"); err != nil {
		return host{}, err
	}
	// The kernel passes segments on in bulk, which then count as one large packet. That makes no
	// difference: the first of them is large, and TCP delivers nothing behind a gap.
	return added, added.filter(fmt.Sprintf(`table ip faults {
		set drop_all { type ipv4_addr; }
		set drop_large { type ipv4_addr; }
		chain loss { }
		chain input {
			type filter hook input priority 0;
			ip saddr @drop_all drop
			ip saddr @drop_large ip length > %d drop
			jump loss
		}
	}`, largePacket+headers))
}

// headers is the size of those of IP and TCP.
const headers = 52

// filter changes the host's packet filter, all at one moment.
func (h host) filter(rules string) error {
	return run("", "ip", "netns", "exec", h.namespace, "nft", rules)
}

// Listen implements [Network].
func (h *hosts) Listen(name string, port Port) (string, error) {
	at, err := h.host(name)
	return fmt.Sprintf("%s:%d", at.addr, port), err
}

// Dial implements [Network].
func (h *hosts) Dial(_, to string, port Port) (string, error) { return h.Listen(to, port) }

// Command implements [Network].
func (h *hosts) Command(name, program string, args ...string) (*exec.Cmd, error) {
	at, err := h.host(name)
	if err != nil {
		return nil, err
	}
	path, err := exec.LookPath(program)
	if err != nil {
		return nil, err
	}
	// ip replaces itself by the program: signals reach that.
	cmd := exec.Command("ip", append([]string{"netns", "exec", at.namespace, path}, args...)...)
	cmd.Env = append(os.Environ(), "NO_PROXY=*", "no_proxy=*") // none can be reached from there
	cmd.Env = append(cmd.Env, dnsVariable+"="+h.dns.Addr().String())
	return cmd, nil
}

// Set implements [Network].
func (h *hosts) Set(from, to string, f Fault) error {
	if err := f.validate(); err != nil {
		return err
	}
	if f.Delay != 0 {
		return errors.New("a network of hosts can't delay packets: use --network relay")
	}
	if f.DropRequests {
		return errors.New("a network of hosts can't drop only requests: use --network relay")
	}
	sender, err := h.host(from)
	if err != nil {
		return err
	}
	receiver, err := h.host(to)
	if err != nil {
		return err
	}
	if err := h.shape(sender, receiver, f); err != nil {
		return err
	}
	return receiver.filter(listed("drop_all", sender.addr, f.Drop) + listed("drop_large", sender.addr, f.DropLarge))
}

// listed is the change after which the set has the address, or has it not. What is added first can always be deleted.
func listed(set, addr string, yes bool) string {
	element := fmt.Sprintf("element ip faults %s { %s }; ", set, addr)
	if yes {
		return "add " + element
	}
	return "add " + element + "delete " + element
}

// Close implements [Network].
func (h *hosts) Close() error {
	if h.dns != nil {
		h.dns.Close()
		h.dnsServing.Wait()
	}
	errs := []error{ip(h.name, "link del machine")} // by itself it goes a moment after its namespace
	for n := range len(h.known) {
		errs = append(errs, ip("", fmt.Sprintf("netns del %s-%d", h.name, n+1)))
	}
	return errors.Join(append(errs, ip("", "netns del "+h.name))...)
}

// removeLeftovers removes the disks and networks of processes that are dead. What fails
// is left to the next time: another process may remove the same just now.
func removeLeftovers() {
	removeDeadDisks()
	all, _ := exec.Command("ip", "netns", "list").Output()
	for line := range strings.Lines(string(all)) {
		name, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		if rest, ok := strings.CutPrefix(name, ownNames); ok && dead(rest) {
			ip("", "netns del "+name)
		}
	}
}

// dead says whether the process is, whose id the text begins with.
func dead(text string) bool {
	var pid int
	fmt.Sscan(text, &pid)
	return pid > 0 && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)
}

// ip has the tool of that name do the lines in a namespace; "" is the machine's own.
func ip(namespace string, lines ...string) error {
	args := []string{"-batch", "-"}
	if namespace != "" {
		args = append([]string{"-n", namespace}, args...)
	}
	return run(strings.Join(lines, "\n")+"\n", "ip", args...)
}

func run(input, tool string, args ...string) error {
	cmd := exec.Command(tool, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, strings.TrimSpace(string(out)))
	}
	return nil
}
