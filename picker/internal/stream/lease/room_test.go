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
		call := inflight.NewCall(f.Context(), rpc.Request{Kind: rpc.Watch})
		call.Stream = &inflight.StreamInfo{}
		call.Track(&m.conn, inflight.Placement{})
	}
}

// queueAtFollower has the first stream answer a burst of renewals, four in a second, until the latest answer has waited that long.
// One renewal stays pending.
func (f *fixture) queueAtFollower(wait time.Duration) {
	const perRenewal = 250 * time.Millisecond
	answered := int64(wait / perRenewal)
	for lease := range answered + 1 {
		f.renew(lease)
	}
	for lease := range answered {
		f.sleep(perRenewal)
		f.first.answer(lease)
	}
}

func TestHalfUsedLeaderTakesOnlyAStreamThatOverloadsItsFollower(t *testing.T) {
	const burst, overload = 3250 * time.Millisecond, 3500 * time.Millisecond // A third of the TTL lies between them.
	for _, c := range []struct {
		wait    time.Duration
		limit   uint32
		watches int
		returns bool
	}{
		{burst, 16, 8, false},
		{overload, 16, 8, true},
		{overload, 16, 13, true},
		{overload, 16, 14, false},
		{overload, 8, 4, true},
		{overload, 7, 4, false},
	} {
		withStream(t, gateway, func(f *fixture) {
			leader := f.electOther()
			f.crowd(leader, c.limit, c.watches)
			f.queueAtFollower(c.wait)
			if newest := f.newest(); (newest != f.first) != c.returns || c.returns && newest.member != leader {
				f.Errorf("%+v: %d streams were opened, and the last is at the leader: %t", c, len(f.opened()), newest.member == leader)
			}
		})
	}
}

// An election holds up the renewals of all streams. If they all returned, they would crowd out the writes.
func TestSilenceAtAFollowerLeavesAHalfUsedLeaderAlone(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		leader := f.electOther()
		f.crowd(leader, 16, 8)
		f.renew(1, 2)
		f.sleep(5 * time.Second)
		f.first.answer(1)
		f.expectOpen(f.first)
	})
}
