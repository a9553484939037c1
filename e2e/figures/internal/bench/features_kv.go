package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// getKeys is the number of small keys that Gets read.
const getKeys = 1000

func getKey(i int) string { return fmt.Sprint("/get/", i) }

// writeReadKeys writes what Gets and lists read.
func writeReadKeys(ctx context.Context, cli *clientv3.Client) error {
	const perRevision = 100
	if _, err := writeKeys(ctx, cli, getKey, getKeys, len(value), perRevision); err != nil {
		return err
	}
	_, err := writeKeys(ctx, cli, listKey, largeList, listValueSize, perRevision)
	return err
}

// getExactly is a linearizable read, because grpc-proxy answers serializable ones from its cache.
func getExactly(ctx context.Context, cli routeClient, keys int, key string, opts ...clientv3.OpOption) error {
	response, err := cli.Get(ctx, key, opts...)
	if err != nil {
		return err
	}
	return expectCount("keys", len(response.Kvs), keys)
}

func getOne(ctx context.Context, cli routeClient) error {
	return getExactly(ctx, cli, 1, getKey(rand.IntN(getKeys)))
}

func gets(_ context.Context, s turnSetting) (caller, error) {
	return func(ctx context.Context) error { return getOne(ctx, s.cli) }, nil
}

func connections(_ context.Context, s turnSetting) (caller, error) {
	return func(ctx context.Context) error {
		cli, err := s.route.connect()
		if err != nil {
			return err
		}
		defer cli.Close()
		return getOne(ctx, cli)
	}, nil
}

func lists(keys int) preparation {
	return func(_ context.Context, s turnSetting) (caller, error) {
		return func(ctx context.Context) error {
			return getExactly(ctx, s.cli, keys, listKey(0), clientv3.WithRange(listKey(keys)))
		}, nil
	}
}

func streamedLists(keys int) preparation {
	return func(_ context.Context, s turnSetting) (caller, error) {
		return func(ctx context.Context) error { return streamList(ctx, s.cli, keys) }, nil
	}
}

func streamList(ctx context.Context, cli routeClient, keys int) error {
	chunks, err := cli.GetStream(ctx, listKey(0), clientv3.WithRange(listKey(keys)))
	if err != nil {
		return err
	}
	received := 0
	for chunk := range chunks {
		if err := chunk.Err(); err != nil {
			return err
		}
		received += len(chunk.Kvs)
	}
	return expectCount("keys", received, keys)
}

func snapshots(_ context.Context, s turnSetting) (caller, error) {
	return func(ctx context.Context) error {
		snapshot, err := s.cli.SnapshotWithVersion(ctx)
		if err != nil {
			return err
		}
		defer snapshot.Snapshot.Close()
		size, err := io.Copy(io.Discard, snapshot.Snapshot)
		if err == nil && size < largeList*listValueSize {
			return fmt.Errorf("the snapshot has %d bytes, which is less than its values", size)
		}
		return err
	}, nil
}

func puts(valueSize int) preparation {
	return func(_ context.Context, s turnSetting) (caller, error) {
		const keys = 100
		value := strings.Repeat("v", valueSize)
		return func(ctx context.Context) error {
			_, err := s.cli.Put(ctx, s.key(rand.IntN(keys)), value)
			return err
		}, nil
	}
}

// txns updates a key if its revision is the one that was last seen, as Kubernetes does. It suits only one caller.
func txns(_ context.Context, s turnSetting) (caller, error) {
	key := s.key(0)
	var revision int64
	return func(ctx context.Context) error {
		unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
		response, err := s.cli.Txn(ctx).If(unchanged).Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
		if err != nil {
			return err
		}
		if !response.Succeeded {
			return errors.New("the comparison failed, although there is no other writer")
		}
		revision = response.Header.Revision
		return nil
	}, nil
}
