// The script ../etcd adds this file to the framework that etcd's integration tests import.

package integration

import (
	"log/slog"
	"slices"

	"github.com/quorumwise/quorumwise/client"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func init() {
	clientv3.ConfigHook = func(cfg *clientv3.Config) {
		cfg.DialOptions = slices.Concat(cfg.DialOptions, client.DialOptions(client.WithLogger(slog.Default())))
	}
}
