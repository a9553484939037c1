package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// GatewayJSON is like [GatewayCost] for a client of the JSON API, which keeps its connections of HTTP/1.1.
// It compares the gRPC mode with the TCP relay, or with the gRPC mode of the baseline.
func GatewayJSON(ctx context.Context, c Config) error {
	if c.Runs < 1 {
		return fmt.Errorf("--runs %d: gateway-json needs at least 1", c.Runs)
	}
	rows, err := selectRows(c.Only, costRows)
	if err != nil {
		return err
	}
	compared, err := jsonRoutes(ctx, c)
	if err != nil {
		return err
	}
	b, err := startTestbed(ctx, c.Dir, cluster.Config{Members: 1})
	if err != nil {
		return err
	}
	defer b.close()
	if err := writeKeys(ctx, b.Members()[0].Client()); err != nil {
		return err
	}
	var clients []opDoer
	for _, r := range compared {
		address, proxy, err := b.openRoute(ctx, r)
		if err != nil {
			return err
		}
		if proxy != nil {
			defer proxy.Kill()
		}
		transport := &http.Transport{MaxIdleConnsPerHost: 100, DisableCompression: true}
		defer transport.CloseIdleConnections()
		clients = append(clients, func(ctx context.Context, op clientv3.Op) error { return doAsJSON(ctx, transport, address, op) })
	}
	return b.printRounds(ctx, c, rows, compared, clients)
}

// jsonRoutes returns three routes, in the order of [routes]. Both gateways are programs without the etcd server.
func jsonRoutes(ctx context.Context, c Config) ([]route, error) {
	ours := route{name: "`--grpc`", program: filepath.Join(c.Dir, "quorumshim"), command: routes[grpcMode].command}
	other := route{name: "Relay", program: ours.program, command: []string{"gateway"}}
	checkouts := map[string]string{ours.program: "."}
	if c.Baseline != "" {
		other = route{name: "Baseline", program: ours.program + "-baseline", command: ours.command}
		checkouts[other.program] = c.Baseline
	}
	for program, checkout := range checkouts {
		build := exec.CommandContext(ctx, "go", "build", "-C", checkout, "-o", program, "./servershim/cmd/quorumshim")
		if out, err := build.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%s must be a checkout of quorumwise: %w: %s", checkout, err, out)
		}
	}
	return []route{direct: routes[direct], otherProxy: other, grpcMode: ours}, nil
}

// jsonRequest has the fields of a Range and of a Put.
type jsonRequest struct {
	Key      []byte `json:"key"`
	RangeEnd []byte `json:"range_end,omitempty"`
	Value    []byte `json:"value,omitempty"`
}

// doAsJSON makes a Get or a Put, and reads the response without decoding it.
func doAsJSON(ctx context.Context, transport *http.Transport, address string, op clientv3.Op) error {
	path := "/v3/kv/range"
	if op.IsPut() {
		path = "/v3/kv/put"
	}
	body, err := json.Marshal(jsonRequest{op.KeyBytes(), op.RangeBytes(), op.ValueBytes()})
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
