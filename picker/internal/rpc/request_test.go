package rpc

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const etcdPrefix = "/etcdserverpb."

func getOp(serializable bool, end string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Serializable: serializable, RangeEnd: []byte(end)}}}
}

func putOp(value string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Value: []byte(value)}}}
}

// txnOf puts the first operation into the success branch and the rest into the failure branch.
func txnOf(ops ...*pb.RequestOp) *pb.TxnRequest {
	return &pb.TxnRequest{Success: ops[:1], Failure: ops[1:]}
}

func TestClassify(t *testing.T) {
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txnOf(putOp("abc"))}}
	for _, tt := range []struct {
		method  string
		message any
		want    Request
	}{
		{"KV/Range", &pb.RangeRequest{}, Request{Kind: Read, OfKeys: true}},
		{"KV/Range", getOp(true, "z").GetRequestRange(), Request{Kind: Read, OfKeys: true, Serializable: true, Ranged: true}},
		{"KV/Put", putOp("abc").GetRequestPut(), Request{Kind: Write, Size: 3}},
		{"KV/Txn", txnOf(getOp(true, ""), getOp(true, "")), Request{Kind: Read, OfKeys: true, Serializable: true}},
		{"KV/Txn", txnOf(getOp(false, "z"), getOp(true, "")), Request{Kind: Read, OfKeys: true, Ranged: true}},
		{"KV/Txn", txnOf(getOp(true, ""), putOp("ab")), Request{Kind: Write, Size: 2}},
		{"KV/Txn", txnOf(nested), Request{Kind: Write, Size: 3}},
		{"KV/Compact", &pb.CompactionRequest{}, Request{Kind: Write}},
		{"KV/Compact", &pb.CompactionRequest{Physical: true}, Request{Kind: Blocking}},
		{"Maintenance/Alarm", &pb.AlarmRequest{}, Request{Kind: Read}},
		{"Maintenance/Alarm", &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, Request{Kind: Other}},
	} {
		if got := Classify(etcdPrefix+tt.method, tt.message); got != tt.want {
			t.Errorf("%s %v is %+v, want %+v", tt.method, tt.message, got, tt.want)
		}
	}
}

func TestKindOf(t *testing.T) {
	const election = "/v3electionpb.Election/"
	for want, methods := range map[Kind][]string{
		Read:      {"KV/Range", "Lease/LeaseTimeToLive", "Lease/LeaseLeases", "Cluster/MemberList", "Maintenance/Status", election + "Leader"},
		Login:     {"Auth/Authenticate"},
		Write:     {"KV/Put", "KV/Txn", "Lease/LeaseGrant", "Cluster/MemberAdd", "Auth/UserAdd", "/v3lockpb.Lock/Unlock", election + "Proclaim", election + "Resign"},
		Job:       {"Maintenance/Defragment", "Maintenance/Hash", "Maintenance/HashKV", "/v3lockpb.Lock/Lock", election + "Campaign"},
		Download:  {"KV/RangeStream", "Maintenance/Snapshot"},
		Keepalive: {"Lease/LeaseKeepAlive"},
		Watch:     {"Watch/Watch"},
		Handover:  {"Maintenance/MoveLeader"},
		Other:     {election + "Observe", "/KV/Put", "KV/StreamOfALaterRelease"},
	} {
		for _, method := range methods {
			if method[0] != '/' {
				method = etcdPrefix + method
			}
			if got := OfMethod(method).Kind; got != want {
				t.Errorf("%s is of kind %d, want kind %d like %q", method, got, want, methods)
			}
		}
	}
}
