package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// pair is a connection from the host "client" to the host "server".
type pair struct {
	*testing.T
	*Network
	server    *Process
	listener  net.Listener
	near, far net.Conn
}

func withPair(t *testing.T, test func(*pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t, Network: New()}
		defer p.Close()
		p.server = p.NewProcess("server")
		var err error
		p.listener, err = p.server.Listen(p.target().String())
		p.check(err)
		p.near, p.far = p.connect()
		test(p)
	})
}

func (p *pair) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *pair) target() netip.AddrPort { return netip.AddrPortFrom(p.Address("server"), 1) }

func (p *pair) dial(from string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
	defer cancel()
	return p.NewProcess(from).Dial(ctx, p.target().String())
}

func (p *pair) connect() (near, far net.Conn) {
	p.Helper()
	near, err := p.dial("client")
	p.check(err)
	far, err = p.listener.Accept()
	p.check(err)
	return near, far
}

func (p *pair) send(c net.Conn, text string) {
	p.Helper()
	_, err := io.WriteString(c, text)
	p.check(err)
}

// expect reads for a minute.
func (p *pair) expect(c net.Conn, want string, wantErr error) {
	p.Helper()
	p.check(c.SetReadDeadline(time.Now().Add(time.Minute)))
	if got, err := io.ReadAll(c); string(got) != want || !errors.Is(err, wantErr) {
		p.Errorf("read %q and %v, want %q and %v", got, err, want, wantErr)
	}
}

var silence = os.ErrDeadlineExceeded

func TestWhatAFaultHoldsBackArrivesInOrderWhenItHeals(t *testing.T) {
	large := strings.Repeat("x", largePacket+1)
	for fault, passes := range map[cluster.Fault]string{{Drop: true}: "", {DropRequests: true}: "", {DropLarge: true}: "a"} {
		withPair(t, func(p *pair) {
			p.Set("client", "server", fault)
			for _, text := range []string{"a", large, "b"} {
				p.send(p.near, text)
			}
			p.send(p.far, "reply")
			p.expect(p.near, "reply", silence)
			p.check(p.near.Close())
			p.expect(p.far, passes, silence)
			p.Set("client", "server", cluster.Fault{})
			p.expect(p.far, strings.TrimPrefix("a"+large+"b", passes), nil)
		})
	}
}

func TestDelayAndBandwidthAddUp(t *testing.T) {
	withPair(t, func(p *pair) {
		p.Set("client", "server", cluster.Fault{Delay: time.Second, BitsPerSecond: 8 * 5000})
		began := time.Now()
		p.send(p.near, strings.Repeat("x", 10_000))
		_, err := io.ReadFull(p.far, make([]byte, 10_000))
		p.check(err)
		if took := time.Since(began).Round(10 * time.Millisecond); took != 3*time.Second {
			p.Errorf("it took %v, want 3 s", took)
		}
	})
}

func TestDistanceOutlastsAFault(t *testing.T) {
	withPair(t, func(p *pair) {
		p.SetRTT("client", "server", 2*time.Second)
		p.Set("client", "server", cluster.Fault{Drop: true})
		p.Set("client", "server", cluster.Fault{})
		began := time.Now()
		p.send(p.near, "x")
		_, err := io.ReadFull(p.far, make([]byte, 1))
		p.check(err)
		if took := time.Since(began).Round(10 * time.Millisecond); took != time.Second {
			p.Errorf("one way took %v, want 1 s", took)
		}
	})
}

func TestALostLargePacketStallsOnlyItsOwnConnection(t *testing.T) {
	withPair(t, func(p *pair) {
		p.Set("server", "client", cluster.Fault{DropLarge: true})
		for range 2 {
			near, far := p.connect()
			for _, text := range []string{"before", strings.Repeat("x", largePacket+1), "after"} {
				p.send(far, text)
			}
			p.expect(near, "before", silence)
		}
	})
}

func TestAFIFOLinkQueuesAMessageBehindOtherConnections(t *testing.T) {
	withPair(t, func(p *pair) {
		near, far := p.connect()
		p.UseFIFO("client", "server")
		p.Set("client", "server", cluster.Fault{BitsPerSecond: 8 * 5000})
		began := time.Now()
		p.send(p.near, strings.Repeat("x", 10_000))
		p.send(near, "x")
		_, err := far.Read(make([]byte, 1))
		p.check(err)
		if took := time.Since(began).Round(10 * time.Millisecond); took != 2*time.Second {
			p.Errorf("it took %v, want 2 s", took)
		}
	})
}

func TestAResetDiscardsWhatIsStuck(t *testing.T) {
	withPair(t, func(p *pair) {
		p.Set("client", "server", cluster.Fault{Drop: true})
		p.send(p.near, "late write")
		p.check(p.near.(*conn).SetLinger(0))
		p.check(p.near.Close())
		p.Set("client", "server", cluster.Fault{})
		p.expect(p.far, "", syscall.ECONNRESET)
	})
}

func TestAForgottenConnectionIsSilentButANewOneWorks(t *testing.T) {
	withPair(t, func(p *pair) {
		p.Forget("client")
		near, far := p.connect()
		p.send(p.near, "old")
		p.check(p.near.Close())
		p.send(near, "new")
		p.expect(p.far, "", silence)
		p.expect(far, "new", silence)
	})
}

func TestAFrozenProcessAcceptsConnectionsButAnswersNothing(t *testing.T) {
	withPair(t, func(p *pair) {
		p.server.SetFrozen(true)
		near, far := p.connect()
		p.send(far, "ans")
		p.send(far, "wer")
		p.expect(near, "", silence)
		p.server.SetFrozen(false)
		p.expect(near, "answer", silence)
	})
}

func TestAKillEndsConnectionsAndRefusesNewOnes(t *testing.T) {
	withPair(t, func(p *pair) {
		p.server.Kill()
		p.expect(p.near, "", nil)
		if _, err := p.dial("client"); !errors.Is(err, syscall.ECONNREFUSED) {
			p.Errorf("the dial returned %v, want a refusal", err)
		}
	})
}

func TestNeitherDropsNorRefusalsTouchTheOutside(t *testing.T) {
	withPair(t, func(p *pair) {
		p.Set("server", "client", cluster.Fault{Drop: true})
		p.Refuse(p.target())
		for from, want := range map[string]error{"client": context.DeadlineExceeded, "other": syscall.ECONNREFUSED, virtual.Outside: nil} {
			if _, err := p.dial(from); !errors.Is(err, want) {
				p.Errorf("the dial from %q returned %v, want %v", from, err, want)
			}
		}
	})
}
