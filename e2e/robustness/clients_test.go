//go:build unix

package robustness

import (
	"log/slog"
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

// clients makes quorumwise clients whose calls etcd's suite records.
type clients struct {
	t       *testing.T
	set     *recording.ClientSet
	config  clientv3.Config
	options []client.Option
}

func newClients(t *testing.T, c *cluster.Cluster) *clients {
	config := c.ClientConfig()
	config.Logger = zap.NewNop()
	shims := map[string]string{}
	for _, m := range c.Members() {
		shims[m.Endpoint()] = m.ShimAddress()
	}
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	return &clients{
		t:       t,
		set:     recording.NewSet(identity.NewIDProvider(), time.Now()),
		config:  config,
		options: []client.Option{client.WithShims(shims), client.WithLogger(logger)},
	}
}

// add returns a new client with all endpoints. RecordingClient takes neither a client nor dial
// options, so add replaces the client in its private field.
func (c *clients) add() *recording.RecordingClient {
	recorder, err := c.set.NewClient(c.config.Endpoints)
	require.NoError(c.t, err)
	field := reflect.ValueOf(recorder).Elem().FieldByName("client")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*clientv3.Client]() {
		c.t.Fatal("RecordingClient has no field client of type *clientv3.Client; adapt add to this version of etcd")
	}
	ours, err := client.New(c.config, c.options...)
	require.NoError(c.t, err)
	inner := (**clientv3.Client)(field.Addr().UnsafePointer())
	(*inner).Close()
	*inner = ours
	return recorder
}
