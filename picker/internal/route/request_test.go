package route

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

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
		want    request
	}{
		{"KV/Range", &pb.RangeRequest{}, request{kind: read}},
		{"KV/Range", getOp(true, "z").GetRequestRange(), request{kind: read, serializable: true, ranged: true}},
		{"KV/Put", putOp("abc").GetRequestPut(), request{kind: write, size: 3}},
		{"KV/Txn", txnOf(getOp(true, ""), getOp(true, "")), request{kind: read, serializable: true}},
		{"KV/Txn", txnOf(getOp(false, "z"), getOp(true, "")), request{kind: read, ranged: true}},
		{"KV/Txn", txnOf(getOp(true, ""), putOp("ab")), request{kind: write, size: 2}},
		{"KV/Txn", txnOf(nested), request{kind: write, size: 3}},
		{"KV/Compact", &pb.CompactionRequest{}, request{kind: write}},
		{"KV/Compact", &pb.CompactionRequest{Physical: true}, request{kind: blocking}},
		{"Maintenance/Alarm", &pb.AlarmRequest{}, request{kind: read}},
		{"Maintenance/Alarm", &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, request{kind: other}},
	} {
		if got := classify(etcdPrefix+tt.method, tt.message); got != tt.want {
			t.Errorf("%s %v is %+v, want %+v", tt.method, tt.message, got, tt.want)
		}
	}
}

func TestKindOf(t *testing.T) {
	const election = "/v3electionpb.Election/"
	for want, methods := range map[kind][]string{
		read:      {"KV/Range", "Lease/LeaseTimeToLive", "Lease/LeaseLeases", "Cluster/MemberList", "Maintenance/Status", election + "Leader"},
		login:     {"Auth/Authenticate"},
		write:     {"KV/Put", "KV/Txn", "Lease/LeaseGrant", "Cluster/MemberAdd", "Auth/UserAdd", "/v3lockpb.Lock/Unlock", election + "Proclaim", election + "Resign"},
		lock:      {"/v3lockpb.Lock/Lock", election + "Campaign"},
		job:       {"Maintenance/Defragment", "Maintenance/Hash", "Maintenance/HashKV"},
		download:  {"KV/RangeStream", "Maintenance/Snapshot"},
		keepalive: {"Lease/LeaseKeepAlive"},
		watch:     {"Watch/Watch"},
		handover:  {"Maintenance/MoveLeader"},
		other:     {election + "Observe", "/KV/Put"},
	} {
		for _, method := range methods {
			if method[0] != '/' {
				method = etcdPrefix + method
			}
			if got := kindOf(method); got != want {
				t.Errorf("%s is of kind %d, want %d", method, got, want)
			}
		}
	}
}
