package bench

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// sidecarLimit is the memory limit of the sidecar, and smallLoadLimit applies to loads without large messages.
const (
	sidecarLimit   = 512 * mebibyte
	smallLoadLimit = 400 * mebibyte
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
	Count     int // at 1x, and for each stalled client
	Keys      int // that each call reads
	ValueSize int
	Stalled   int // the number of clients that make the calls and stop reading; zero if the responses are read
	MaxPeak   byteSize
}

var memoryLoads = []memoryLoad{
	{Name: "watches", Call: catchUpCall, Count: 1000, Keys: 200, ValueSize: listValueSize, MaxPeak: smallLoadLimit},
	{Name: "Puts", Call: putCall, Count: 1000, ValueSize: 40_000, MaxPeak: smallLoadLimit},
	{Name: "lists", Call: listCall, Count: 200, Keys: 5000, ValueSize: listValueSize, MaxPeak: sidecarLimit},
	{Name: "streamed lists", Call: streamedListCall, Count: 200, Keys: 5000, ValueSize: listValueSize, MaxPeak: sidecarLimit},
	stalledLoad("stalled lists", listCall, 1),
	stalledLoad("stalled streamed lists", streamedListCall, 1),
	stalledLoad("three stalled, lists", listCall, 3),
	stalledLoad("three stalled, streamed lists", streamedListCall, 3),
	{Name: "one range", Call: listCall, Count: 1, Keys: 1024, ValueSize: 32 << 10, MaxPeak: sidecarLimit},
}

func stalledLoad(name string, call burstCall, clients int) memoryLoad {
	return memoryLoad{Name: name, Call: call, Count: 150, Keys: 4000, ValueSize: listValueSize, Stalled: clients, MaxPeak: sidecarLimit}
}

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
	sharedGRPC   transport = "gRPC shared"   // one connection for each client
	separateGRPC transport = "gRPC separate" // one connection for each call, up to maxConnections
	// Without TLS, etcd serves JSON only on HTTP/1, where each concurrent call needs a connection.
	separateJSON transport = "JSON"
)

func (l memoryLoad) transports() []transport {
	transports := []transport{sharedGRPC}
	if l.Stalled == 0 && l.Count > 1 {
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
	overload scale = 10
)

type memoryRow struct {
	Load      memoryLoad
	Transport transport
	Scale     scale
}

func memoryRows() (rows []memoryRow) {
	for _, s := range []scale{ordinary, overload} {
		for _, load := range memoryLoads {
			if load.Count == 1 && s == overload {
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

func (r memoryRow) clients() int { return max(1, r.Load.Stalled) }

// maxConnections fits a limit of 20,000 open files, with which the gateway accepts 8,750 clients. It closes further
// connections before they carry a call, which would test that limit and not its memory.
const maxConnections = 8000

func (r memoryRow) calls() int {
	calls := r.clients() * r.Load.Count * int(r.Scale)
	if r.Transport == separateJSON {
		return min(calls, maxConnections)
	}
	return calls
}

func (r memoryRow) connections() int {
	if r.Transport == sharedGRPC {
		return r.clients()
	}
	return min(r.calls(), maxConnections)
}

// size describes the calls, such as "200 of 5 MB".
func (r memoryRow) size() string {
	bytes := max(1, r.Load.Keys) * r.Load.ValueSize
	if bytes < 1e6 {
		return fmt.Sprintf("%d of %d KB", r.calls(), bytes/1e3)
	}
	return fmt.Sprintf("%d of %.3g MB", r.calls(), float64(bytes)/1e6)
}
