package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/backoff"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// quickly is how a member that starts is found soon after it listens.
var quickly = backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1, MaxDelay: 50 * time.Millisecond}

// promotionWait bounds the wait for a member to hear of its own promotion.
const promotionWait = 2 * time.Second

// Member is one member of a cluster.
type Member struct {
	// Name is the member's name in etcd, such as "m1". It is also the name of its host in the [Network].
	Name string
	// HasShim reports whether the member is configured with a shim. See [Config.Shims].
	HasShim bool

	cluster *Cluster
	number  int // from 1, in the order of creation
	certs   Certs
	network Network
	program string // "": the etcd in this program
	dir     string
	disk    *disk
	initial string // the cluster as it is when the member starts first
	joins   bool

	listen, peerListen, shimListen string
	peerURL                        string
	public, publicShim             string // what clients at ClientHost dial

	syncLatency atomic.Int64   // in nanoseconds; see SlowDisk
	syncServers sync.WaitGroup // the goroutines that apply it

	etcd, shim *Process
	id         uint64
	client     *clientv3.Client // to this member alone, past all faults
}

func (m *Member) place() (err error) {
	if m.listen, err = m.network.Listen(m.Name, ClientPort); err != nil {
		return err
	}
	if m.peerListen, err = m.network.Listen(m.Name, PeerPort); err != nil {
		return err
	}
	if m.shimListen, err = m.network.Listen(m.Name, ShimPort); err != nil {
		return err
	}
	peer, err := m.network.Dial("", m.Name, PeerPort)
	if err != nil {
		return err
	}
	m.peerURL = "https://" + peer
	if m.public, err = m.network.Dial(ClientHost, m.Name, ClientPort); err != nil {
		return err
	}
	if m.publicShim, err = m.network.Dial(ClientHost, m.Name, ShimPort); err != nil {
		return err
	}
	if m.cluster.cfg.TLS {
		names, err := m.serverNames()
		if err != nil {
			return err
		}
		if m.certs, err = m.cluster.ca.issue(m.Name, names); err != nil {
			return err
		}
	}
	m.client, err = clientv3.New(m.cluster.directConfig(m))
	return err
}

// Start starts the member's etcd process, for example after it was killed. Call [Member.Ready] to wait for it. Start
// also starts the member's shim if that has never run. To restart a shim, call [Member.StartShim].
func (m *Member) Start() error {
	if err := m.startEtcd(); err != nil || !m.HasShim || m.shim != nil {
		return err
	}
	return m.StartShim()
}

func (m *Member) etcdFlags() []string {
	cfg := m.cluster.cfg
	args := []string{
		"--name", m.Name, "--data-dir", m.dataDir(), "--logger", "zap", "--log-level", "warn",
		"--listen-client-urls", m.cluster.URL(m.listen), "--advertise-client-urls", m.advertisedURLs(),
		"--listen-peer-urls", "https://" + m.peerListen, "--initial-advertise-peer-urls", m.peerURL,
		"--peer-auto-tls", // so that the relays carry bytes and not requests
		"--initial-cluster", m.initial, "--initial-cluster-token", m.cluster.token,
		"--strict-reconfig-check=false", // else members can't be added or removed in the first 5 s after any start
	}
	if !cfg.SlowDisks {
		// No scenario cuts the power, and the machine's disk is not under test.
		args = append(args, "--unsafe-no-fsync")
	}
	if cfg.TLS {
		args = append(append(args, "--client-cert-auth"), m.certs.serverFlags()...)
	}
	if m.joins {
		args = append(args, "--initial-cluster-state", "existing")
	}
	return slices.Concat(args, cfg.electionFlags(), cfg.EtcdFlags)
}

func (m *Member) shimFlags() []string {
	c := m.cluster
	args := []string{"serve", "--etcd-endpoint", c.URL(m.listen), "--listen", m.shimListen}
	if c.cfg.TLS {
		args = append(args, m.certs.serverFlags()...)
	}
	return slices.Concat(args, c.ClientFlags(), c.cfg.electionFlags(), c.cfg.ShimFlags)
}

// electionFlags are the same for etcd and the shim.
func (cfg Config) electionFlags() []string {
	if cfg.ElectionTimeout == 0 {
		return nil
	}
	return []string{"--election-timeout", fmt.Sprint(cfg.ElectionTimeout.Milliseconds())}
}

func (m *Member) startEtcd() (err error) {
	args := m.etcdFlags()
	if m.cluster.cfg.SlowDisks && simulated(m.network) == nil {
		m.etcd, err = m.spawnOnSlowDisk(args)
		return err
	}
	cmd, err := Role(m.network, m.Name, "etcd", args...)
	if m.program != "" {
		cmd, err = m.network.Command(m.Name, m.program, args...)
	}
	if err != nil {
		return err
	}
	cmd.Env = withoutSettings(cmd.Environ())
	m.etcd, err = Spawn(cmd, m.log("etcd"))
	return err
}

// StartShim starts the shim beside the member.
func (m *Member) StartShim() error {
	cmd, err := Role(m.network, m.Name, "shim", m.shimFlags()...)
	if err != nil {
		return err
	}
	m.shim, err = Spawn(cmd, m.log("shim"))
	return err
}

// ID is the member's ID in etcd.
func (m *Member) ID() uint64 { return m.id }

// Endpoint is the URL at which clients at [ClientHost] reach the member, subject to faults.
func (m *Member) Endpoint() string { return m.cluster.URL(m.public) }

// ShimAddress returns the host:port at which clients on [ClientHost] reach the member's shim.
func (m *Member) ShimAddress() string { return m.publicShim }

// Etcd returns the member's etcd process. After a restart, it returns the new process.
func (m *Member) Etcd() *Process { return m.etcd }

// Shim returns the process of the member's shim, or nil if the member has none.
func (m *Member) Shim() *Process { return m.shim }

// Client returns a client that is connected only to this member and bypasses all network faults. The cluster closes it.
func (m *Member) Client() *clientv3.Client { return m.client }

// HangDisk blocks every write to the member's disk until [Member.HealDisk] is called. Until then the member's process
// cannot exit, even if it is killed. It needs [Config.Disks].
func (m *Member) HangDisk() error {
	if v := simulated(m.network); v != nil {
		v.HangDisk(m.Name, true)
		return nil
	}
	return m.disk.hang()
}

// HealDisk unblocks the writes that [Member.HangDisk] has blocked.
func (m *Member) HealDisk() error {
	if v := simulated(m.network); v != nil {
		v.HangDisk(m.Name, false)
		return nil
	}
	return m.disk.heal()
}

func (m *Member) dataDir() string { return filepath.Join(m.dir, "data") }

func (m *Member) log(program string) string { return m.dir + "-" + program + ".log" }

// status uses the open connection, because Client.Status dials and logs in for each call.
func (m *Member) status(ctx context.Context, timeout time.Duration) (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	remote := clientv3.RetryMaintenanceClient(m.client, m.client.ActiveConnection())
	return clientv3.NewMaintenanceFromMaintenanceClient(remote, m.client).Status(ctx, m.listen)
}

// founded waits until the member has asked the others whether they know it already. Members
// that are started at the same moment wait a second for each other's answer.
func (m *Member) founded(ctx context.Context) {
	for clock.Sleep(ctx, 10*time.Millisecond) {
		select {
		case <-m.etcd.Done:
			return // Ready tells why
		default:
		}
		if _, err := os.Stat(filepath.Join(m.dataDir(), "member", "wal")); err == nil {
			return
		}
	}
}

// awaitPromotion waits until the member has applied its promotion, before which it refuses calls. A member that a
// fault keeps from it has been promoted all the same, so the wait is short and cannot fail.
func (m *Member) awaitPromotion(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, promotionWait)
	defer cancel()
	for {
		s, err := m.status(ctx, promotionWait)
		if err != nil || !s.IsLearner || !clock.Sleep(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// Ready waits until the member answers and knows a leader.
func (m *Member) Ready(ctx context.Context) error {
	timeout := 300 * time.Millisecond
	if m.client.Username != "" {
		timeout = loginTimeout // A restart invalidates the token.
	}
	for {
		s, err := m.status(ctx, timeout)
		if err == nil && s.Leader != 0 {
			m.id = s.Header.MemberId
			return nil
		}
		select {
		case <-m.etcd.Done:
			return fmt.Errorf("%s, the program of member %s, ended right after its start; it must be etcd 3.4 or later, and says:\n%s",
				cmp.Or(m.program, os.Args[0]), m.Name, lastLines(m.etcd.Log, 5))
		case <-ctx.Done():
			return fmt.Errorf("member %s is not ready: %w; its log: %s", m.Name, errors.Join(ctx.Err(), err), m.etcd.Log)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (m *Member) close() error {
	if m.disk != nil {
		m.disk.heal()
	}
	for _, p := range []*Process{m.shim, m.etcd} {
		if p != nil {
			p.Kill()
		}
	}
	m.syncServers.Wait()
	var err error
	if m.client != nil {
		err = m.client.Close()
	}
	if m.disk != nil {
		err = errors.Join(err, m.disk.remove())
	}
	return err
}

func lastLines(file string, n int) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
