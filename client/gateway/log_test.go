package gateway

import (
	"context"
	"log"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// slowHandler takes a minute for its first line, at every level.
type slowHandler struct {
	slog.Handler
	hasBlocked *atomic.Bool
}

func (slowHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h slowHandler) Handle(context.Context, slog.Record) error {
	if h.hasBlocked.CompareAndSwap(false, true) {
		time.Sleep(time.Minute)
	}
	return nil
}

func blockDefaultLog(t *testing.T) {
	usual, writer, flags := slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(slowHandler{slog.DiscardHandler, new(atomic.Bool)}))
	t.Cleanup(func() {
		slog.SetDefault(usual)
		log.SetOutput(writer) // SetDefault has redirected package log, and does not undo that.
		log.SetFlags(flags)
	})
}

func TestBlockedLogDelaysNoFailoverOfACall(t *testing.T) {
	blockDefaultLog(t)
	playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
		s.Cleanup(func() { time.Sleep(time.Minute) })
		s.Set(func() { s.Members[1].Lost = true })
		began := time.Now()
		for range len(s.Members) {
			if _, err := pb.NewKVClient(conn).Range(s.Context(), listAll); err != nil || time.Since(began) > 500*time.Millisecond {
				s.Errorf("a read has returned %v after %v", err, time.Since(began))
			}
		}
	})
}

func TestBlockedLogDelaysNoFailoverOfTheRelay(t *testing.T) {
	blockDefaultLog(t)
	play(t, Config{Endpoints: three}, "", func(s *story) {
		s.Cleanup(func() { time.Sleep(time.Minute) })
		s.connects()
		s.after(2*time.Second, "at first", "a")
		s.Set(func() { s.Members[0].Lost = true })
		s.Elect(s.Members[1])
		s.after(time.Second, "a has lost its quorum", "")
	})
}

func TestBothModesExportTheCountersOfIncidents(t *testing.T) {
	for _, mode := range []*GRPCConfig{nil, {}} {
		page := httptest.NewRecorder()
		(&gateway{Config: Config{GRPC: mode, Relay: mode == nil}}).metricsHandler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		for _, series := range []string{
			"quorumwise_client_no_quorum_seconds_total ", `quorumwise_client_ended_total{kind="connection",reason="member_left"} `,
			`quorumwise_client_streams_moved_total{kind="watch_stream",reason="ejected"} `,
		} {
			if !strings.Contains(page.Body.String(), "\n"+series) {
				t.Errorf("with GRPC = %v, %s is missing", mode, series)
			}
		}
	}
}
