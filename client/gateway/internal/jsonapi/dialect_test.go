package jsonapi

import (
	"bytes"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func FuzzEventsAreEncodedAsByTheLibrary(f *testing.F) {
	f.Add([]byte("a <key>, \"quoted\"\xff\xfe"), int64(1), "")
	f.Add([]byte{}, int64(0), "")
	f.Add(bytes.Repeat([]byte{0xfb, ' '}, 1000), int64(-7), "")
	f.Add([]byte("k"), int64(2), "a reason, with <HTML>")
	f.Fuzz(func(t *testing.T, data []byte, n int64, reason string) {
		kv := &mvccpb.KeyValue{Key: data, Value: data, CreateRevision: n, ModRevision: n, Version: n, Lease: n}
		chunk := map[string]message{"result": &pb.WatchResponse{
			Header: &pb.ResponseHeader{ClusterId: uint64(n), Revision: n}, WatchId: n, Fragment: n > 0, CancelReason: reason,
			Events: []*mvccpb.Event{{Kv: kv}, {Type: mvccpb.Event_EventType(n), Kv: kv, PrevKv: kv}, {}},
		}}
		m := newMarshaler(etcd36)
		got, err := m.Marshal(chunk)
		if want, wantErr := m.JSONPb.Marshal(chunk); !bytes.Equal(got, want) || (err == nil) != (wantErr == nil) {
			t.Errorf("got %s and %v, want %s and %v", got, err, want, wantErr)
		}
	})
}
