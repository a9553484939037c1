package member

import (
	"context"
	"net"
	"net/http"
	"reflect"
	"strconv"
	"time"
	"unsafe"

	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
	"go.etcd.io/etcd/server/v3/storage"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// This file sets the unexported fields through which etcd reaches its peers, its disk and the clock of raft.

// field returns a pointer to an unexported field. It panics if a new version of etcd has changed that.
func field[T any](of any, path ...string) *T { return fieldValue(of, path...).Addr().Interface().(*T) }

// fieldValue is for a field whose type is unexported too. The result can be set.
func fieldValue(of any, path ...string) reflect.Value {
	v := reflect.ValueOf(of).Elem()
	for _, name := range path {
		if v = v.FieldByName(name); !v.IsValid() {
			panic("etcd no longer has the field " + name + ": adapt the simulation to it")
		}
	}
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
}

func (m *member) peerTransports() []*http.Transport {
	raft := *field[rafthttp.Transporter](m.server, "r", "transport")
	return []*http.Transport{
		(*field[http.RoundTripper](m.server, "peerRt")).(*http.Transport),
		(*field[http.RoundTripper](raft, "streamRt")).(*http.Transport),
		(*field[http.RoundTripper](raft, "pipelineRt")).(*http.Transport),
	}
}

// replaceDialers is hidden from the race detector, which does not know that all goroutines of a bubble are blocked
// when its time advances.
//
//go:norace
func (m *member) replaceDialers() {
	for _, transport := range m.peerTransports() {
		transport.DialTLSContext = m.dialPeer
	}
}

// UnusablePeerPort must be the port of the peer URLs that members advertise. It is out of range, so the dials that
// etcd makes before its dialers are replaced fail without a socket.
const UnusablePeerPort = 70000

// dialPeer stands in for a TLS dialer, and saves the CPU time of TLS.
func (m *member) dialPeer(ctx context.Context, _, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second+time.Duration(m.flags.ElectionMs)*time.Millisecond) // As in etcd.
	defer cancel()
	return m.Sockets.Dial(ctx, net.JoinHostPort(host, strconv.Itoa(int(cluster.PeerPort))))
}

func (m *member) closePeerConnections() {
	for _, transport := range m.peerTransports() {
		transport.CloseIdleConnections()
	}
}

func (m *member) replaceDisk() {
	log := field[storage.Storage](m.server, "r", "storage")
	*log = &slowLog{Storage: *log, member: m}
}

// slowLog delays the write-ahead log, and with it the loop of raft. The backend cannot be delayed: it commits under
// a mutex, and a wait for that stops virtual time.
type slowLog struct {
	storage.Storage
	member *member
	term   uint64 // The latest that was saved.
}

func (l *slowLog) Save(state *raftpb.HardState, entries []*raftpb.Entry) error {
	l.member.AwaitThaw()
	if len(entries) > 0 || state.GetTerm() > l.term {
		l.term = max(l.term, state.GetTerm())
		began := time.Now()
		l.member.Sync()
		l.member.metrics.syncs.Observe(time.Since(began).Seconds())
	}
	return l.Storage.Save(state, entries)
}

func (l *slowLog) SaveSnap(snapshot *raftpb.Snapshot) error {
	if snapshot.GetMetadata().GetIndex() > l.member.server.AppliedIndex() {
		l.member.Note("catches up by snapshot")
	}
	return l.Storage.SaveSnap(snapshot)
}

// replaceTicker stops the clock of raft while the process is frozen. The result runs that clock, once the server
// has started and until it stops.
func (m *member) replaceTicker() (tick func()) {
	ticker := field[*time.Ticker](m.server, "r", "ticker")
	original, ticks := *ticker, make(chan time.Time, 1)
	*ticker = &time.Ticker{C: ticks}
	return func() {
		defer original.Stop()
		for {
			select {
			case <-m.server.StoppingNotify():
				return
			case now := <-original.C:
				m.AwaitThaw()
				select {
				case ticks <- now:
				default:
				}
			}
		}
	}
}
