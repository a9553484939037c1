package seeds

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/testdns"
)

func TestMain(m *testing.M) {
	testdns.Install()
	os.Exit(m.Run())
}

func TestSRVRecordsAreReadAgain(t *testing.T) {
	var hosts atomic.Value
	hosts.Store([]string{"a.test"})
	testdns.Use(t, func() []string { return hosts.Load().([]string) })
	var logged bytes.Buffer
	source := Source{SRVDomain: "etcd.test"}
	initial, err := source.Read()
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		changed := make(chan List)
		go source.Follow(t.Context(), initial, changed, slog.New(slog.NewTextHandler(&logged, nil)))
		time.Sleep(time.Minute)
		hosts.Store([]string{})
		time.Sleep(5 * time.Minute)
		hosts.Store([]string{"a.test", "b.test"})
		seeds := <-changed
		const want = "b.test.:2379 map[a.test.:2379:{9 1} b.test.:2379:{8 2}]"
		if got := fmt.Sprint(seeds[0].Address(), " ", seeds.Shares(seeds.Endpoints())); got != want {
			t.Errorf("the first seed and the shares are %s, want %s", got, want)
		}
	})
	if n := strings.Count(logged.String(), "cannot read the SRV records"); n != 1 {
		t.Errorf("the failure was logged %d times:\n%s", n, &logged)
	}
}

func TestEndpointsAsPeopleWriteThem(t *testing.T) {
	for text, want := range map[string]string{
		"a:2379": "a:2379", " b:2379": "b:2379", "https://a:2379/": "a:2379", "[::1]:2379": "[::1]:2379", "https://[::1]:2379": "[::1]:2379",
		"a.example.com.:2379": "a.example.com.:2379", "a\r\nb,a:2379,": "a:2379 b:2379",
	} {
		seeds, err := Source{Endpoints: []string{text}}.Read()
		if got := strings.Join(seeds.Addresses(), " "); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}
