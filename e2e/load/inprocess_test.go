package load

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func refuse(context.Context, string) (net.Conn, error) { return nil, errors.New("refused") }

func startWithoutCluster(t *testing.T, client string) *App {
	t.Helper()
	cfg := Config{Client: client, Endpoints: []string{"127.0.0.1:2379"}, Writers: 1}
	a, err := startInProcess(cfg, refuse, filepath.Join(t.TempDir(), "app.log"))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestApplicationInProcessStops(t *testing.T) {
	for _, client := range []string{Ours, Official} {
		synctest.Test(t, func(t *testing.T) {
			a := startWithoutCluster(t, client)
			time.Sleep(time.Minute)
			records, err := a.Stop()
			if err != nil {
				t.Fatalf("%s: %v", client, err)
			}
			if !slices.ContainsFunc(records, func(r Record) bool { return r.What == Put && r.Err != "" }) {
				t.Errorf("%s: got %+v, want failed writes", client, records)
			}
		})
	}
}

func TestKilledApplicationRecordsNothingMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startWithoutCluster(t, Official)
		time.Sleep(time.Second / 2) // The first write is in flight.
		began := time.Now()
		a.Kill()
		if took := time.Since(began); took > 0 {
			t.Errorf("Kill took %v", took)
		}
		if records, err := a.Stop(); err == nil || len(records) > 0 {
			t.Errorf("got %+v and %v, want no record and an error", records, err)
		}
	})
}

func TestOtherProgramsAreRefusedInProcess(t *testing.T) {
	_, err := startInProcess(Config{Client: "etcdctl"}, refuse, filepath.Join(t.TempDir(), "app.log"))
	if err == nil || !strings.Contains(err.Error(), "etcdctl") {
		t.Errorf("got %v, want an error that names the client", err)
	}
}
