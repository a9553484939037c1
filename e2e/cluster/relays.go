package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"
)

// Relays is a [Network] on loopback that needs no privileges. Every connection passes through a relay, which is a TCP
// proxy in the current process. A relay holds back the data that a fault blocks, and delivers it in order when the
// fault is healed, as TCP would.
//
// Each member reaches its peers through its own HTTP proxy, which etcd reads from its environment. That tells the relay
// which member is dialling, and works with any etcd binary.
type Relays struct {
	ports ports
	wg    sync.WaitGroup
	done  chan struct{}

	mu      sync.Mutex
	listen  map[place]string      // where hosts listen
	doors   map[door]net.Listener // what others dial
	peers   map[string]string     // a member's address in its cluster: its host
	faults  map[direction]Fault   //
	changed chan struct{}         // closed when the faults change
	open    map[net.Conn]struct{} // to be closed at the end

	busyUntil     map[direction]time.Time // when a link with limited bandwidth is free again
	loopbacks     map[string]string       // the IP address of each host
	standardPorts bool                    // see useStandardPorts
}

type (
	place struct {
		host string
		port Port
	}
	door struct {
		from string
		to   place
	}
	direction struct{ from, to string }
)

// NewRelays returns a network on loopback without faults.
func NewRelays() *Relays {
	return &Relays{
		done: make(chan struct{}), changed: make(chan struct{}),
		listen: map[place]string{}, doors: map[door]net.Listener{}, peers: map[string]string{},
		faults: map[direction]Fault{}, open: map[net.Conn]struct{}{}, busyUntil: map[direction]time.Time{},
		loopbacks: map[string]string{},
	}
}

// Listen implements [Network].
func (r *Relays) Listen(host string, port Port) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := place{host, port}
	if r.listen[at] == "" {
		addr, err := r.ports.free()
		if err != nil {
			return "", err
		}
		if r.standardPorts && at == (place{ClientHost, ClientPort}) {
			if lis := r.listenAt(at); lis != nil {
				addr = lis.Addr().String()
				lis.Close()
			}
		}
		r.listen[at] = addr
	}
	return r.listen[at], nil
}

// useStandardPorts implements [Config.StandardPorts]. It is optional because it keeps other
// programs from listening on these ports of all addresses.
func (r *Relays) useStandardPorts() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.standardPorts = true
}

// listenAt listens on the host's own loopback address, so that a client that looks for a shim beside
// a member reaches no other program. It returns nil if the port is taken or the system has only
// 127.0.0.1. The caller holds r.mu and has reserved a block of ports.
func (r *Relays) listenAt(at place) net.Listener {
	if r.loopbacks[at.host] == "" {
		// No other network on this machine has the same block, so none has the same addresses.
		block := r.ports.guard.Addr().(*net.TCPAddr).Port / portBlock
		r.loopbacks[at.host] = fmt.Sprintf("127.%d.%d.%d", 100+block/256, block%256, len(r.loopbacks)+1)
	}
	lis, err := net.Listen("tcp", joinPort(r.loopbacks[at.host], at.port))
	if err != nil {
		return nil
	}
	return lis
}

// listenFor opens the listener of a door. The caller holds r.mu.
func (r *Relays) listenFor(d door) (net.Listener, error) {
	if r.standardPorts && d.from == ClientHost && d.to.host != "" {
		if lis := r.listenAt(d.to); lis != nil {
			return lis, nil
		}
	}
	if d.to.host != "" {
		if lis := r.listenAt(place{host: d.to.host}); lis != nil {
			return lis, nil
		}
	}
	return net.Listen("tcp", "127.0.0.1:0")
}

// Dial implements [Network].
func (r *Relays) Dial(from, to string, port Port) (string, error) {
	if port == PeerPort {
		return r.peer(to), nil
	}
	target, err := r.Listen(to, port)
	if err != nil {
		return "", err
	}
	return r.door(door{from, place{to, port}}, func(conn net.Conn) { r.carry(conn, conn, from, to, target) })
}

// peer is the address that a member has in its cluster. It is one of those reserved for
// documentation: only proxies understand it, and nothing is ever sent there.
func (r *Relays) peer(host string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for addr, h := range r.peers {
		if h == host {
			return addr
		}
	}
	addr := fmt.Sprintf("192.0.2.%d:%d", len(r.peers)+1, PeerPort)
	r.peers[addr] = host
	return addr
}

// Command implements [Network].
func (r *Relays) Command(host, program string, args ...string) (*exec.Cmd, error) {
	proxy, err := r.door(door{from: host}, func(conn net.Conn) { r.connect(host, conn) })
	if err != nil {
		return nil, err
	}
	const dnsPort = 53
	dns, err := r.door(door{to: place{port: dnsPort}}, serveDNS)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "HTTPS_PROXY=http://"+proxy, "https_proxy=http://"+proxy,
		"NO_PROXY="+testDomain, "no_proxy="+testDomain, dnsVariable+"="+dns)
	return cmd, nil
}

// Set implements [Network].
func (r *Relays) Set(from, to string, f Fault) error {
	if err := f.validate(); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults[direction{from, to}] = f
	close(r.changed)
	r.changed = make(chan struct{})
	return nil
}

// RefuseClients makes all members refuse new connections from clients, until [Relays.AcceptClients] is called. Existing
// connections stay open.
func (r *Relays) RefuseClients() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []error
	for d, lis := range r.doors {
		if d.to.port == ClientPort {
			errs = append(errs, lis.Close())
		}
	}
	return errors.Join(errs...)
}

// AcceptClients undoes [Relays.RefuseClients], which must have been called.
func (r *Relays) AcceptClients() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for d, closed := range r.doors {
		if d.to.port != ClientPort {
			continue
		}
		lis, err := net.Listen("tcp", closed.Addr().String())
		if err != nil {
			return fmt.Errorf("relay from %s to %s: %w", d.from, d.to.host, err)
		}
		target := r.listen[d.to]
		r.doors[d] = lis
		acceptAll(lis, &r.wg, func(conn net.Conn) { r.carry(conn, conn, d.from, d.to.host, target) })
	}
	return nil
}

// Close implements [Network].
func (r *Relays) Close() error {
	r.mu.Lock()
	close(r.done)
	for _, lis := range r.doors {
		lis.Close()
	}
	for conn := range r.open {
		conn.Close()
	}
	r.mu.Unlock()
	r.wg.Wait()
	return r.ports.close()
}

// door opens a listener once and has each of its connections served.
func (r *Relays) door(d door, serve func(net.Conn)) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if lis, ok := r.doors[d]; ok {
		return lis.Addr().String(), nil
	}
	lis, err := r.listenFor(d)
	if err != nil {
		return "", fmt.Errorf("relay from %s to %s: %w", d.from, d.to.host, err)
	}
	r.doors[d] = lis
	acceptAll(lis, &r.wg, serve)
	return lis.Addr().String(), nil
}

// connect serves a member's proxy: the first line says which member it wants to reach.
func (r *Relays) connect(from string, conn net.Conn) {
	buffered := bufio.NewReader(conn)
	req, err := http.ReadRequest(buffered)
	if err != nil || req.Method != http.MethodConnect {
		conn.Close()
		return
	}
	r.mu.Lock()
	to, ok := r.peers[req.Host]
	target := r.listen[place{to, PeerPort}]
	r.mu.Unlock()
	if !ok || !r.pass(from, to, packet{at: time.Now(), request: true}) || !r.pass(to, from, packet{at: time.Now()}) {
		conn.Close()
		return
	}
	if _, err := io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n"); err != nil {
		conn.Close()
		return
	}
	r.carry(conn, buffered, from, to, target)
}

// carry joins a connection, of which first has what is still to be read, with the target.
func (r *Relays) carry(near net.Conn, first io.Reader, from, to, target string) {
	defer near.Close()
	if !r.keep(near) || !r.pass(from, to, packet{at: time.Now(), request: true}) {
		return
	}
	defer r.drop(near)
	far, err := net.Dial("tcp", target)
	if err != nil {
		return // nobody listens: the process is not running
	}
	defer far.Close()
	if !r.keep(far) {
		return
	}
	defer r.drop(far)
	var both sync.WaitGroup
	both.Go(func() { r.pump(first, near, far, from, to, true) })
	both.Go(func() { r.pump(far, far, near, to, from, false) })
	both.Wait()
}

type packet struct {
	data    []byte
	at      time.Time
	request bool // Its sender has dialled the connection.
}

// pump carries one direction until its end. Reading and writing are apart, so that a
// delay moves the packets and does not thin them out.
func (r *Relays) pump(src io.Reader, from, to net.Conn, sender, receiver string, requests bool) {
	queue := make(chan packet, 64)
	gone := make(chan struct{})
	r.wg.Go(func() {
		defer close(queue)
		buf := make([]byte, 64<<10)
		for {
			n, err := src.Read(buf)
			if n > 0 {
				select {
				case queue <- packet{slices.Clone(buf[:n]), time.Now(), requests}:
				case <-gone:
					return
				}
			}
			if err != nil {
				return
			}
		}
	})
	defer close(gone)
	for p := range queue {
		if !r.pass(sender, receiver, p) {
			return
		}
		if err := r.deliver(to, p.data, direction{sender, receiver}); err != nil {
			from.Close() // as the reset that answers data for a closed connection
			return
		}
	}
	if r.pass(sender, receiver, packet{at: time.Now(), request: requests}) { // the end of a stream is a packet too
		to.(*net.TCPConn).CloseWrite()
	}
}

// largePacket is what DropLarge stops: more than the health checks and heartbeats of etcd need.
const largePacket = 1000

// pass returns when a packet arrives; false if the network ended first.
func (r *Relays) pass(from, to string, p packet) bool {
	for {
		r.mu.Lock()
		f, changed := r.faults[direction{from, to}], r.changed
		r.mu.Unlock()
		var late <-chan time.Time
		if !f.Drop && !(f.DropLarge && len(p.data) > largePacket) && !(f.DropRequests && p.request) {
			left := time.Until(p.at.Add(f.Delay))
			if f.Delay == 0 || left <= 0 {
				return true
			}
			late = time.After(left)
		}
		select {
		case <-late:
			return true
		case <-changed:
		case <-r.done:
			return false
		}
	}
}

// keep has a connection closed at the end; false if that has come.
func (r *Relays) keep(conn net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.done:
		return false
	default:
		r.open[conn] = struct{}{}
		return true
	}
}

func (r *Relays) drop(conn net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, conn)
}

// ports gives away ports of loopback that stay free also while a member is down: they lie below
// those that systems use for outgoing connections, in a block that this process holds by
// listening on its first port.
type ports struct {
	guard net.Listener
	last  int
}

const portBlock = 100

func (p *ports) free() (string, error) {
	for base := 12000 + os.Getpid()%50*portBlock; p.guard == nil; base += portBlock {
		if base >= 32000 {
			return "", errors.New("no free ports between 12000 and 32000 on 127.0.0.1")
		}
		if lis, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", base)); err == nil {
			p.guard, p.last = lis, base
		}
	}
	for range portBlock {
		p.last++
		addr := fmt.Sprintf("127.0.0.1:%d", p.last)
		if lis, err := net.Listen("tcp", addr); err == nil {
			return addr, lis.Close()
		}
	}
	return "", errors.New("no free port left for another member")
}

func (p *ports) close() error {
	if p.guard == nil {
		return nil
	}
	return p.guard.Close()
}
