//go:build unix

package robustness

import (
	"context"
	"log/slog"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	recording "go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// clients makes clients whose calls etcd's suite records.
type clients struct {
	t      *testing.T
	set    *recording.ClientSet
	config clientv3.Config
	open   func(clientv3.Config) (*clientv3.Client, error)
}

// libraryClients makes quorumwise clients with all endpoints.
func libraryClients(t *testing.T, c *cluster.Cluster) *clients {
	config := c.ClientConfig()
	config.Logger = zap.NewNop()
	shims := map[string]string{}
	for _, m := range c.Members() {
		shims[m.Endpoint()] = m.ShimAddress()
	}
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	return newClients(t, config, func(config clientv3.Config) (*clientv3.Client, error) {
		return client.New(config, client.WithShims(shims), client.WithLogger(logger))
	})
}

// gatewayClients makes official clients that share one gateway with --grpc.
func gatewayClients(t *testing.T, c *cluster.Cluster, dir string) *clients {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	gateway, address, err := cluster.Gateway(ctx, c.Network(), cluster.ClientHost, "shim", c.Endpoints(), filepath.Join(dir, "gateway.log"), "--grpc")
	require.NoError(t, err)
	t.Cleanup(gateway.Kill)
	return newClients(t, clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()}, clientv3.New)
}

func newClients(t *testing.T, config clientv3.Config, open func(clientv3.Config) (*clientv3.Client, error)) *clients {
	return &clients{t: t, set: recording.NewSet(identity.NewIDProvider(), time.Now()), config: config, open: open}
}

// add returns a new client. RecordingClient takes neither a client nor dial
// options, so add replaces the client in its private field.
func (c *clients) add() *recording.RecordingClient {
	recorder, err := c.set.NewClient(c.config.Endpoints)
	require.NoError(c.t, err)
	field := reflect.ValueOf(recorder).Elem().FieldByName("client")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*clientv3.Client]() {
		c.t.Fatal("RecordingClient has no field client of type *clientv3.Client; adapt add to this version of etcd")
	}
	ours, err := c.open(c.config)
	require.NoError(c.t, err)
	inner := (**clientv3.Client)(field.Addr().UnsafePointer())
	(*inner).Close()
	*inner = ours
	return recorder
}
