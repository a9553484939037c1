package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// jsonLoad is a number of JSON clients that read all keys at once.
type jsonLoad struct {
	name                     string
	path, body               string // The body has a verb for the range of keys.
	clients, keys, valueSize int
	env                      []string // Variables of the gateway.
}

func (l jsonLoad) String() string { return l.name }

// asSidecar gives the gateway the variables of gateway-sidecar.yaml.
func (l jsonLoad) asSidecar() jsonLoad {
	l.name, l.env = l.name+", as a sidecar", []string{"GOMEMLIMIT=400MiB", "GOGC=200"}
	return l
}

var jsonLoads = []jsonLoad{
	{name: "200 watchers catch up on 1 MB each", path: "/v3/watch", body: `{"create_request":{%s,"start_revision":1}}`, clients: 200, keys: 1000, valueSize: 1000},
	{name: "200 ranges of 1 MB", path: "/v3/kv/range", body: "{%s}", clients: 200, keys: 1000, valueSize: 1000},
	{name: "one range of 32 MiB", path: "/v3/kv/range", body: "{%s}", clients: 1, keys: 1024, valueSize: 32 << 10},
}

// jsonRun is what a load has cost a new gateway.
type jsonRun struct{ peakMiB, seconds float64 }

// JSONMemory measures the peak memory of a gateway that translates large responses.
func JSONMemory(ctx context.Context, c Config) error {
	if c.Runs < 1 || runtime.GOOS != "linux" {
		return fmt.Errorf("--runs %d on %s: json-memory needs at least 1, and Linux", c.Runs, runtime.GOOS)
	}
	var loads []jsonLoad
	for _, load := range jsonLoads {
		loads = append(loads, load, load.asSidecar())
	}
	loads, err := selectRows(c.Only, loads)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Medians of %d runs. The program file includes etcd here.\n\n", c.Runs)
	printHeader(c.Out, 1, "Load", "Peak RSS", "Time")
	for _, load := range loads {
		runs, err := load.measure(ctx, c)
		if err != nil {
			return fmt.Errorf("%s: %w", load, err)
		}
		printRow(c.Out, load.name,
			fmt.Sprintf("%.0f MiB", median(runs, func(r jsonRun) float64 { return r.peakMiB })),
			fmt.Sprintf("%.1f s", median(runs, func(r jsonRun) float64 { return r.seconds })))
	}
	return nil
}

func (l jsonLoad) measure(ctx context.Context, c Config) ([]jsonRun, error) {
	b, err := startTestbed(ctx, c.Dir, cluster.Config{Members: 3})
	if err != nil {
		return nil, err
	}
	defer b.close()
	for i := range l.keys {
		if _, err := b.Members()[0].Client().Put(ctx, listKey(i), strings.Repeat("v", l.valueSize)); err != nil {
			return nil, err
		}
	}
	runs := make([]jsonRun, c.Runs)
	for i := range runs {
		if runs[i], err = l.run(ctx, b); err != nil {
			return nil, err
		}
	}
	return runs, nil
}

func (l jsonLoad) run(ctx context.Context, b *testbed) (jsonRun, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	toAll := routes[grpcMode]
	toAll.env = l.env
	toAll.command = []string{"gateway", "--grpc", "--endpoints", strings.Join(b.endpoints[1:], ",")} // openRoute adds the first.
	address, gateway, err := b.openRoute(ctx, toAll)
	if err != nil {
		return jsonRun{}, err
	}
	defer gateway.Kill()
	time.Sleep(time.Second) // The gateway connects to all members.
	began := time.Now()
	clients, ctx := errgroup.WithContext(ctx)
	for range l.clients {
		clients.Go(func() error { return l.read(ctx, address) })
	}
	if err := clients.Wait(); err != nil {
		return jsonRun{}, err
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", gateway.Pid()))
	if err != nil {
		return jsonRun{}, err
	}
	var kibibytes float64
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(peak, &kibibytes)
	return jsonRun{peakMiB: kibibytes / 1024, seconds: time.Since(began).Seconds()}, err
}

// read returns when one client has received every key.
func (l jsonLoad) read(ctx context.Context, address string) error {
	encode := func(key int) string { return base64.StdEncoding.EncodeToString([]byte(listKey(key))) }
	body := fmt.Sprintf(l.body, fmt.Sprintf(`"key":%q,"range_end":%q`, encode(0), encode(l.keys)))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+l.path, strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	objects := bufio.NewReaderSize(response.Body, 64<<10)
	for received := 0; received < l.keys; {
		object, err := objects.ReadSlice('}')
		if err != nil {
			return fmt.Errorf("%s, after %d keys: %w", response.Status, received, err)
		}
		received += bytes.Count(object, []byte(`"value"`))
	}
	return nil
}
