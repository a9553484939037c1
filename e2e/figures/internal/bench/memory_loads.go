package bench

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// burstCall is the call of which a load makes many at once.
type burstCall int

const (
	catchUpCall burstCall = iota
	putCall
	listCall
	streamedListCall
)

// memoryLoad is a number of equal calls that begin at the same moment.
type memoryLoad struct {
	Name      string
	Call      burstCall
	Count     int // at 1x
	Keys      int // that each call reads
	ValueSize int
	Stalls    bool // The clients stop reading for a while after their requests.
}

// memoryLoads stay below 1 GiB at ten times their count, beyond which the gateway may refuse a connection's reads.
var memoryLoads = []memoryLoad{
	{Name: "watches", Call: catchUpCall, Count: 400, Keys: 200, ValueSize: listValueSize},
	{Name: "Puts", Call: putCall, Count: 400, ValueSize: 40_000},
	{Name: "large Puts", Call: putCall, Count: 16, ValueSize: 1_000_000},
	{Name: "lists", Call: listCall, Count: 20, Keys: 5000, ValueSize: listValueSize},
	{Name: "streamed lists", Call: streamedListCall, Count: 20, Keys: 5000, ValueSize: listValueSize},
	{Name: "stalled lists", Call: listCall, Count: 20, Keys: 5000, ValueSize: listValueSize, Stalls: true},
	{Name: "stalled streamed lists", Call: streamedListCall, Count: 20, Keys: 5000, ValueSize: listValueSize, Stalls: true},
	{Name: "one range", Call: listCall, Count: 1, Keys: 1024, ValueSize: 32 << 10},
}

// bytesPerCall counts only the values, and so a little less than a call transfers.
func (l memoryLoad) bytesPerCall() int { return max(1, l.Keys) * l.ValueSize }

// keysPerRevision gives a watch one event in each revision, and writes the keys of a list in few calls.
func (l memoryLoad) keysPerRevision() int {
	if l.Call == catchUpCall {
		return 1
	}
	return 25
}

// rawCall is a request, and what it takes to send it in either API.
type rawCall struct {
	method  string // in gRPC
	path    string // in JSON; empty if etcd has none
	request proto.Message
	keys    int  // that the responses must have
	isWatch bool // Its stream stays open after the last key.
}

func rawList(keys int) rawCall {
	return rawCall{method: pb.KV_Range_FullMethodName, path: "/v3/kv/range", request: listRequest(keys), keys: keys}
}

func (l memoryLoad) rawCall() rawCall {
	list := listRequest(l.Keys)
	switch l.Call {
	case catchUpCall:
		request := createRequest(&pb.WatchCreateRequest{Key: list.Key, RangeEnd: list.RangeEnd, StartRevision: 1})
		return rawCall{method: pb.Watch_Watch_FullMethodName, path: "/v3/watch", request: request, keys: l.Keys, isWatch: true}
	case putCall:
		request := &pb.PutRequest{Key: []byte("/put"), Value: make([]byte, l.ValueSize)}
		return rawCall{method: pb.KV_Put_FullMethodName, path: "/v3/kv/put", request: request}
	case streamedListCall:
		return rawCall{method: pb.KV_RangeStream_FullMethodName, request: list, keys: l.Keys}
	}
	return rawList(l.Keys)
}

// transport is the API of a load, and how its calls are spread over connections.
type transport string

const (
	sharedGRPC   transport = "gRPC shared"   // one connection for all calls
	separateGRPC transport = "gRPC separate" // one connection for each call
	// Without TLS, etcd serves JSON only on HTTP/1, where each concurrent call needs a connection.
	separateJSON transport = "JSON"
)

func (l memoryLoad) transports() []transport {
	transports := []transport{sharedGRPC}
	if !l.Stalls && l.Count > 1 {
		transports = append(transports, separateGRPC)
	}
	if l.rawCall().path != "" {
		transports = append(transports, separateJSON)
	}
	return transports
}

// scale multiplies the number of calls.
type scale int

const (
	ordinary scale = 1
	tenfold  scale = 10
)

type memoryRow struct {
	Load      memoryLoad
	Transport transport
	Scale     scale
}

func memoryRows() (rows []memoryRow) {
	for _, s := range []scale{ordinary, tenfold} {
		for _, load := range memoryLoads {
			if load.Count == 1 && s == tenfold {
				continue // This load is about the size of one response.
			}
			for _, t := range load.transports() {
				rows = append(rows, memoryRow{load, t, s})
			}
		}
	}
	return rows
}

func (r memoryRow) String() string {
	return fmt.Sprintf("%s, %s, %dx", r.Load.Name, r.Transport, r.Scale)
}

func (r memoryRow) calls() int { return r.Load.Count * int(r.Scale) }

func (r memoryRow) connections() int {
	if r.Transport == sharedGRPC {
		return 1
	}
	return r.calls()
}

// inFlight is the size of all calls, since they begin at the same moment.
func (r memoryRow) inFlight() byteSize { return byteSize(r.calls()) * byteSize(r.Load.bytesPerCall()) }

// size describes the calls, such as "200 of 5 MB".
func (r memoryRow) size() string {
	bytes := r.Load.bytesPerCall()
	if bytes < 1e6 {
		return fmt.Sprintf("%d of %d KB", r.calls(), bytes/1e3)
	}
	return fmt.Sprintf("%d of %.3g MB", r.calls(), float64(bytes)/1e6)
}
