package send

import (
	"context"
	"errors"
	"io"
	"iter"
	"reflect"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

var ofGateway = Options{Caller: UnknownCaller{}}

func TestWhatFollowsAFailure(t *testing.T) {
	read, write := rpc.Request{Kind: rpc.Read}, rpc.Request{Kind: rpc.Write}
	local, atNewest := rpc.Request{Kind: rpc.Read, Serializable: true}, rpc.Request{Kind: rpc.Read, Serializable: true, AtNewest: true}
	unavailable, dropped := status.Error(codes.Unavailable, "refused"), status.Error(codes.Unknown, proposalDropped)
	for _, tt := range []struct {
		name                    string
		result                  result
		forClientv3, forGateway nextStep
	}{
		{"a read that the policy has ended", result{Request: read, err: unavailable, sent: true, ended: true}, repeatAtOnce, repeatAtOnce},
		{"a write that the policy has ended", result{Request: write, err: unavailable, sent: true, ended: true}, returnResult, returnResult},
		{"a read that its caller has given up", result{Request: read, err: unavailable, sent: true, ended: true, callerGaveUp: true}, returnResult, returnResult},
		{"a dropped proposal", result{Request: write, err: dropped, sent: true}, repeatAfterPause, repeatAfterPause},
		{"a write that has met an unverified connection", result{Request: write, err: inflight.ErrUnverified, sent: true}, repeatAfterPause, repeatAfterPause},
		{"a write at a member that failed", result{Request: write, err: unavailable, sent: true}, returnResult, returnResult},
		{"a write that found no connection", result{Request: write, err: unavailable}, returnResult, repeatAfterPause},
		{"a write that has waited for a quorum in vain", result{Request: write, err: rpctypes.ErrGRPCTimeout}, returnResult, returnResult},
		{"a write that requires a leader, and found none", result{Request: write, err: rpctypes.ErrGRPCNoLeader}, returnResult, returnResult},
		{"a read at a member that failed", result{Request: read, err: rpctypes.ErrGRPCTimeout, sent: true}, returnResult, repeatAfterPause},
		{"the same after etcd's whole timeout", result{Request: read, err: rpctypes.ErrGRPCTimeout, sent: true, timedOut: true}, returnResult, returnResult},
		{"a read that requires a leader", result{Request: read, err: rpctypes.ErrGRPCNoLeader, sent: true}, repeatAtOtherMember, repeatAtOtherMember},
		{"the same in an outage", result{Request: read, err: rpctypes.ErrGRPCNoLeader, sent: true, outage: true}, returnResult, returnResult},
		{"a read at a member that lags", result{Request: local, err: rpctypes.ErrGRPCFutureRev, sent: true}, repeatAtNewestMember, repeatAtNewestMember},
		{"the same at the newest member", result{Request: atNewest, err: rpctypes.ErrGRPCFutureRev, sent: true}, returnResult, returnResult},
		{"an unknown token", result{Request: write, err: rpctypes.ErrGRPCInvalidAuthToken, sent: true}, returnResult, repeatAtOtherMember},
		{"the same for a client that logs in", result{Request: write, err: rpctypes.ErrGRPCInvalidAuthToken, sent: true, callerLogsIn: true}, returnResult, returnResult},
		{"the same on a required connection", result{Request: read, err: rpctypes.ErrGRPCInvalidAuthToken, sent: true, needsItsConn: true}, returnResult, returnResult},
		{"a serializable read that has succeeded", result{Request: local, sent: true}, returnResult, returnResult},
		{"a login that found no connection", result{Request: rpc.Request{Kind: rpc.Login}, err: unavailable}, returnResult, repeatAfterPause},
		{"a download that the policy has ended", result{Request: rpc.Request{Kind: rpc.Download}, sent: true, ended: true}, repeatAtOnce, repeatAtOnce},
		{"a streamed list at a change of the leader", result{Request: rpc.Request{Kind: rpc.Download, OfKeys: true}, err: rpctypes.ErrGRPCLeaderChanged, sent: true}, repeatAfterPause, repeatAfterPause},
		{"a snapshot at a member that failed", result{Request: rpc.Request{Kind: rpc.Download}, err: unavailable, sent: true}, returnResult, returnResult},
		{"a read that has succeeded", result{Request: read, sent: true}, returnResult, returnResult},
		{"the same with an old term", result{Request: read, sent: true, oldTerm: true}, returnResult, repeatAtOtherMember},
		{"a member's status with an old term", result{Request: rpc.OfMethod(pb.Maintenance_Status_FullMethodName), sent: true, oldTerm: true}, returnResult, returnResult},
	} {
		if got := decide(tt.result, Options{}); got != tt.forClientv3 {
			t.Errorf("%s: step %d follows, want %d", tt.name, got, tt.forClientv3)
		}
		if got := decide(tt.result, ofGateway); got != tt.forGateway {
			t.Errorf("%s, for the gateway: step %d follows, want %d", tt.name, got, tt.forGateway)
		}
	}
}

// everyInput yields all combinations of the facts and options that decide can see, for one request and error.
func everyInput(r rpc.Request, method string, err error) iter.Seq2[result, Options] {
	return func(yield func(result, Options) bool) {
		input, o := result{Request: r, method: method, err: err}, Options{}
		flags := slices.Concat(flagsOf(&input), flagsOf(&o))
		for combination := range 1 << len(flags) {
			for i, flag := range flags {
				*flag = combination&(1<<i) != 0
			}
			for _, o.Caller = range []Caller{nil, UnknownCaller{}} {
				if !yield(input, o) {
					return
				}
			}
		}
	}
}

// flagsOf returns the boolean fields of a struct, so that a new one cannot be left out of the test.
func flagsOf[Struct result | Options](s *Struct) (flags []*bool) {
	for _, field := range reflect.ValueOf(s).Elem().Fields() {
		if field.Kind() == reflect.Bool {
			flags = append(flags, (*bool)(field.Addr().UnsafePointer()))
		}
	}
	return flags
}

// endsOfAnAppliedWrite returns the results that a write can have although etcd has applied it, or will.
func endsOfAnAppliedWrite() []error {
	ends := []error{
		nil, io.EOF, context.Canceled, ErrClientClosed, inflight.ErrNoMember,
		rpctypes.ErrGRPCTimeout, rpctypes.ErrGRPCTimeoutDueToLeaderFail, rpctypes.ErrGRPCTimeoutDueToConnectionLost,
		rpctypes.ErrGRPCLeaderChanged, rpctypes.ErrGRPCNoLeader, rpctypes.ErrGRPCStopped, rpctypes.ErrGRPCNoSpace, rpctypes.ErrGRPCFutureRev,
	}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		ends = append(ends, status.Error(code, "anything"))
	}
	// The reason for ending a write can quote any error that its member has given to another call.
	for _, quoted := range []error{errLeaderLost, rpctypes.ErrGRPCInvalidAuthToken, inflight.ErrUnverified, errors.New(proposalDropped)} {
		ends = append(ends, unanswered{quoted})
	}
	return ends
}

func TestNoWriteThatMayHaveBeenAppliedIsSentAgain(t *testing.T) {
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Serializable: true}}}
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{}}}
	for method, request := range map[string]message{
		pb.KV_Put_FullMethodName:         &pb.PutRequest{},
		pb.KV_DeleteRange_FullMethodName: &pb.DeleteRangeRequest{},
		pb.KV_Txn_FullMethodName:         &pb.TxnRequest{Success: []*pb.RequestOp{get}, Failure: []*pb.RequestOp{put}},
	} {
		for _, err := range endsOfAnAppliedWrite() {
			for r, o := range everyInput(rpc.Classify(method, request), method, err) {
				if mayBeApplied := r.sent || err == nil; mayBeApplied && decide(r, o) != returnResult {
					t.Fatalf("after %v, this is sent again: %+v with %+v", err, r, o)
				}
			}
		}
	}
}
