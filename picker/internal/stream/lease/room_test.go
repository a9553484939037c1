package lease

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// prefaceConn is a connection on which only the server's settings can be read.
type prefaceConn struct {
	net.Conn
	preface bytes.Buffer
}

func (c *prefaceConn) Read(p []byte) (int, error) { return c.preface.Read(p) }

// crowd has a member announce a limit of streams, and gives its connection some watch streams.
func (f *fixture) crowd(m *fakeMember, limit uint32, watches int) {
	conn := &prefaceConn{}
	if err := http2.NewFramer(&conn.preface, nil).WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: limit}); err != nil {
		f.Fatal(err)
	}
	if _, err := io.ReadAll(m.conn.Streams.Observe(conn)); err != nil {
		f.Fatal(err)
	}
	for range watches {
		watch := inflight.NewCall(f.Context(), rpc.Request{Kind: rpc.Watch})
		watch.Stream = &inflight.StreamInfo{}
		watch.Track(&m.conn, inflight.Placement{})
	}
}

func TestQueueAtAFollowerReturnsToAHalfUsedLeaderThatKeepsItsSpareStreams(t *testing.T) {
	for _, c := range []struct {
		limit   uint32
		watches int
		returns bool
	}{{16, 8, true}, {16, 13, true}, {16, 14, false}, {7, 4, true}, {7, 5, false}, {4, 2, false}} {
		withStream(t, gateway, func(f *fixture) {
			leader := f.electOther()
			f.crowd(leader, c.limit, c.watches)
			f.renew(1, 2, 3, 4, 5)
			for lease := range int64(4) {
				f.expectNoNewStreamFor(250 * time.Millisecond)
				f.expectOpen(f.first)
				f.first.answer(lease + 1)
			}
			if c.returns && f.newest().member != leader {
				f.Errorf("with %d of %d streams in use, a queue of a second has not reached the leader", c.watches, c.limit)
			}
			if !c.returns {
				f.expectOpen(f.first)
			}
		})
	}
}

// An election holds up the renewals of all streams. If they all returned, they would leave the writes only the spare streams.
func TestSilenceAtAFollowerLeavesAHalfUsedLeaderAlone(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		leader := f.electOther()
		f.crowd(leader, 16, 8)
		f.renew(1, 2)
		f.sleep(3 * time.Second)
		f.first.answer(1)
		f.expectOpen(f.first)
	})
}
