//go:build acceptance

// These tests need real time, because the watches of clientv3 use a channel of its package, with which no synctest
// bubble makes progress.

package client_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// A watch that was asked for at a member that is lost begins at another one.
func TestWatchAtALostMember(t *testing.T) {
	c := fakemember.New("a:2379", "b:2379")
	defer c.Close()
	c.Set(func() { c.Members[1].Lost = true })
	cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379", "b:2379"}, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
	if err != nil {
		t.Fatal(err)
	}
	defer cli.Close()
	var created []clientv3.WatchChan
	for i := range 6 {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "stream", strconv.Itoa(i)) // one of its own
		created = append(created, cli.Watch(ctx, "k", clientv3.WithCreatedNotify()))
	}
	for _, ch := range created {
		if r := <-ch; !r.Created {
			t.Errorf("the watch is answered with %+v (%v)", r, r.Err())
		}
	}
}

// A member may hear of a login later than of the watch that brings its token.
func TestWatchWithANewToken(t *testing.T) {
	c := fakemember.New("a:2379", "b:2379")
	defer c.Close()
	cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379", "b:2379"}, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
	if err != nil {
		t.Fatal(err)
	}
	defer cli.Close()
	refuse := func(why string) {
		c.Set(func() { c.Members[0].Watches, c.Members[1].Watches = why, why })
	}
	refuse(rpctypes.ErrGRPCInvalidAuthToken.Error())
	time.AfterFunc(100*time.Millisecond, func() { refuse("") })
	if r := <-cli.Watch(t.Context(), "k", clientv3.WithCreatedNotify()); !r.Created || r.Err() != nil {
		t.Errorf("the watch is answered with %+v (%v), want it once its token is known", r, r.Err())
	}
	refuse(rpctypes.ErrGRPCInvalidAuthToken.Error())
	ctx := metadata.AppendToOutgoingContext(t.Context(), "stream", "2")
	if r := <-cli.Watch(ctx, "k", clientv3.WithCreatedNotify()); r.Err() == nil || !strings.Contains(r.Err().Error(), "invalid auth token") {
		t.Errorf("the watch is answered with %+v (%v), want to hear that the token is wrong", r, r.Err())
	}
}
