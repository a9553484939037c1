package forward

import (
	"maps"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
)

// The descriptions of these services are part of the etcd server, which clients must not import.
const locks, elections = "/v3lockpb.Lock/", "/v3electionpb.Election/"

// message is a protobuf message, a *rawRequest or a *rawResponse. gRPC takes no narrower type.
type message = any

// method says how to forward an RPC. Only what the picker has to read is decoded.
type method struct {
	label                   string // Its full name in the metrics.
	firstCall               *sync.Once
	unary                   bool
	oneRequest              bool // Only the responses are a stream.
	newRequest, newResponse func() message
}

// leaderResponse is the response of Observe. A PutResponse has the same fields.
type leaderResponse struct{ pb.PutResponse }

func (r *leaderResponse) GetKv() *mvccpb.KeyValue { return r.PrevKv }

func newMessage[T any]() message { return new(T) }

var (
	rawStream = method{label: "/unknown/unknown", firstCall: new(sync.Once), newRequest: newMessage[rawRequest], newResponse: newMessage[rawResponse]}
	rawUnary  = method{unary: true, newRequest: newMessage[rawRequest]}
	methods   = labelled(knownMethods())
)

// methodOf takes an unknown method for a stream, which any call can be on the wire.
func methodOf(name string) *method {
	if m, known := methods[name]; known {
		return m
	}
	return &rawStream
}

func knownMethods() map[string]method {
	known := map[string]method{}
	for _, service := range []grpc.ServiceDesc{pb.KV_ServiceDesc, pb.Lease_ServiceDesc, pb.Cluster_ServiceDesc, pb.Maintenance_ServiceDesc, pb.Auth_ServiceDesc} {
		for _, m := range service.Methods {
			known["/"+service.ServiceName+"/"+m.MethodName] = rawUnary
		}
		for _, s := range service.Streams {
			m := rawStream
			m.oneRequest = !s.ClientStreams
			known["/"+service.ServiceName+"/"+s.StreamName] = m
		}
	}
	for _, name := range []string{locks + "Lock", locks + "Unlock", elections + "Campaign", elections + "Proclaim", elections + "Leader", elections + "Resign"} {
		known[name] = rawUnary
	}
	known[elections+"Observe"] = method{oneRequest: true, newRequest: newMessage[rawRequest], newResponse: newMessage[leaderResponse]}
	maps.Copy(known, map[string]method{
		pb.KV_Range_FullMethodName:             {unary: true, newRequest: newMessage[pb.RangeRequest]},
		pb.KV_RangeStream_FullMethodName:       {oneRequest: true, newRequest: newMessage[pb.RangeRequest]},
		pb.KV_Put_FullMethodName:               {unary: true, newRequest: newMessage[pb.PutRequest]},
		pb.KV_Txn_FullMethodName:               {unary: true, newRequest: newMessage[pb.TxnRequest]},
		pb.KV_Compact_FullMethodName:           {unary: true, newRequest: newMessage[pb.CompactionRequest]},
		pb.Maintenance_Alarm_FullMethodName:    {unary: true, newRequest: newMessage[pb.AlarmRequest]},
		pb.Lease_LeaseGrant_FullMethodName:     {unary: true, newRequest: newMessage[pb.LeaseGrantRequest], newResponse: newMessage[pb.LeaseGrantResponse]},
		pb.Lease_LeaseRevoke_FullMethodName:    {unary: true, newRequest: newMessage[pb.LeaseRevokeRequest]},
		pb.Watch_Watch_FullMethodName:          {newRequest: newMessage[pb.WatchRequest], newResponse: newMessage[pb.WatchResponse]},
		pb.Lease_LeaseKeepAlive_FullMethodName: {newRequest: newMessage[pb.LeaseKeepAliveRequest], newResponse: newMessage[pb.LeaseKeepAliveResponse]},
	})
	return known
}

// labelled gives each method its own series in the metrics, and raw responses unless it names a type.
func labelled(known map[string]method) map[string]*method {
	byName := make(map[string]*method, len(known))
	for name, m := range known {
		m.label, m.firstCall = name, new(sync.Once)
		if m.newResponse == nil {
			m.newResponse = newMessage[rawResponse]
		}
		byName[name] = &m
	}
	return byName
}
