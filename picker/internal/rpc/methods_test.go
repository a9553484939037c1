package rpc

import (
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// methodsBeside returns the methods of all services in the file that declares a message.
func methodsBeside(m proto.Message) (all []protoreflect.MethodDescriptor) {
	services := m.ProtoReflect().Descriptor().ParentFile().Services()
	for i := range services.Len() {
		methods := services.Get(i).Methods()
		for j := range methods.Len() {
			all = append(all, methods.Get(j))
		}
	}
	return all
}

func TestEveryMethodOfEtcdHasAKind(t *testing.T) {
	methods := slices.Concat(methodsBeside(&pb.PutRequest{}), methodsBeside(&v3lockpb.LockRequest{}), methodsBeside(&v3electionpb.LeaderRequest{}))
	for _, m := range methods {
		name := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
		kind, isListed := kinds[name]
		if !isListed {
			t.Errorf("%s has no kind: add it to the table", name)
		}
		if isForStreams := slices.Contains([]Kind{Download, Keepalive, Watch}, kind); kind != Other && isForStreams != m.IsStreamingServer() {
			t.Errorf("%s is a stream: %t, which does not suit the kind %d", name, m.IsStreamingServer(), kind)
		}
	}
	if len(methods) != len(kinds) {
		t.Errorf("etcd has %d methods, and the table %d", len(methods), len(kinds))
	}
}
