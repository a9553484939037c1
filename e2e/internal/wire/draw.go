package wire

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const defaultReceiveLimit = 4 << 20

func grpcHeaders(agent string, more ...Header) []Header {
	return append([]Header{{"content-type", "application/grpc"}, {"te", "trailers"}, {"user-agent", agent}}, more...)
}

var (
	requiresLeader = Header{"hasleader", "true"}
	ofCCore        = grpcHeaders("grpc-c/30.0.0 (linux; chttp2)", Header{"grpc-accept-encoding", "identity, deflate, gzip"})
)

// realClients have the habits that the sources of these clients show. Where a client has a choice, this is its default.
var realClients = []Habits{
	{
		Model: "jetcd", API: GRPC, Ping: 30 * time.Second, Window: 1 << 20, ReceiveLimit: defaultReceiveLimit,
		Headers: grpcHeaders("grpc-java-netty/1.70.0", Header{"grpc-accept-encoding", "gzip"}), SessionsRequireLeader: true,
		Usage: Usage{
			Watches: StreamPerWatch, Cancel: CancelAndHalfClose, HalfClosesEnded: true, SharesRenewals: true,
			Login: LoginAfterRefusal, RetriesTwice: true, TokenHeader: "token",
		},
	},
	{
		Model: "dotnet-etcd", API: GRPC, Ping: 30 * time.Second, InPieces: true, ReceiveLimit: defaultReceiveLimit,
		Headers: grpcHeaders("grpc-dotnet/2.67.0", Header{"grpc-accept-encoding", "identity,gzip,deflate"}),
		Usage:   Usage{Watches: SharedStream, OwnWatchIDs: true, Cancel: CancelRequest, SharesRenewals: true, Login: LoginAfterRefusal, TokenHeader: "authorization"},
	},
	{
		Model: "eetcd", API: GRPC, Ping: 45 * time.Second, StatedLength: LengthOfUnaryCalls, OmitsDeadline: true,
		Headers: []Header{{"content-type", "application/grpc+proto"}, {"grpc-encoding", "identity"}},
		Usage:   Usage{Watches: SharedStream, Cancel: CancelAndHalfClose, Login: LoginAfterRefusal, TokenHeader: "authorization"},
	},
	{
		Model: "etcd-cpp-apiv3", API: GRPC, Headers: ofCCore,
		Usage: Usage{Watches: StreamPerWatch, OwnWatchIDs: true, Cancel: CancelAndHalfClose, SharesRenewals: true, Login: LoginAfterRefusal, TokenHeader: "token"},
	},
	{
		Model: "python-etcd3", API: GRPC, Headers: ofCCore, ReceiveLimit: defaultReceiveLimit,
		Usage: Usage{Watches: SharedStream, Cancel: CancelRequest, Login: LoginOnce, TokenHeader: "token"},
	},
	{
		Model: "etcd-client for Rust", API: GRPC, Headers: grpcHeaders("tonic/0.14.2"), InPieces: true, ReceiveLimit: defaultReceiveLimit,
		Window: 2 << 20, ConnWindow: 5 << 20, SmallFrameBudget: (5 << 20) / 2,
		Usage: Usage{Watches: StreamPerWatch, Cancel: CancelRequest, SharesRenewals: true, Login: LoginOnce, TokenHeader: "token"},
	},
	{
		Model: "clientv3 3.3", API: GRPC, Headers: grpcHeaders("grpc-go/1.23.1", Header{"client-api-version", "3.3"}),
		Usage: Usage{Watches: SharedStream, Cancel: CancelRequest, SharesRenewals: true, Login: LoginElsewhere, TokenHeader: "token"},
	},
	{
		Model: "lua-resty-etcd in APISIX", API: JSON, JSON: JSONStyle{OlderPaths: true, EnumNumbers: true, Zeros: true},
		Headers: []Header{{"User-Agent", "lua-resty-http/0.16.1 (Lua) ngx_lua/10021"}},
		Usage:   Usage{Watches: StreamPerResponse, Login: LoginElsewhere},
	},
	{
		Model: "etcd3gw", API: JSON, JSON: JSONStyle{OlderPaths: true, EnumNumbers: true},
		Headers: []Header{{"User-Agent", "python-requests/2.28.1"}, {"Content-Type", "application/json"}, {"Accept", "*/*"}, {"Accept-Encoding", "gzip, deflate"}},
		Usage:   Usage{Watches: StreamPerWatch, Login: LoginOnce},
	},
	{
		Model: "Patroni", API: JSON,
		Headers: []Header{{"User-Agent", "Patroni/4.1.6 Python/3.11.2 Linux"}, {"Content-Type", "application/json"}, {"Accept-Encoding", "identity"}},
		Usage:   Usage{Watches: StreamPerWatch, Login: LoginAfterRefusal, ChecksTerm: true},
	},
}

var (
	expectsContinue = Header{"expect", "100-continue"}
	foreignOrigin   = Header{"origin", "http://console.test"}
)

// WithoutOrigin returns the habits for a gateway that lends a certificate, which refuses the requests of web pages.
func (h Habits) WithoutOrigin() Habits {
	h.Headers = slices.DeleteFunc(slices.Clone(h.Headers), func(header Header) bool { return header == foreignOrigin })
	return h
}

// addedHeaders are those that an application, a tracer or a proxy can add to any request.
var addedHeaders = []Header{
	{"traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}, {"baggage", "tenant=a%20b,stage=test"},
	{"x-forwarded-for", "127.0.0.9, 127.0.0.8"}, {"x-forwarded-proto", "https"}, {"via", "1.1 proxy"},
	{"x-envoy-expected-rq-timeout-ms", "15000"}, {"cookie", "a=1; b=2"}, foreignOrigin,
	{"accept", "*/*"}, {"accept-encoding", "gzip"}, expectsContinue, {"cache-control", "no-cache"},
	{"x-user", "Zoë"}, {"x-columns", "a\tb"}, {"x-odd!name", "1"}, {"x-empty", ""}, {"x-claims", strings.Repeat("c", 6000)},
}

// addedByAPI are further ones that make sense in only one API.
var addedByAPI = map[API][]Header{
	GRPC: {requiresLeader, {"grpc-trace-bin", "AAAK92UZFs1D3YRI6yEcgDGc"}, {"grpc-previous-rpc-attempts", "1"}, {"grpc-accept-encoding", "zstd"}},
	JSON: {{"te", "trailers"}, {"grpc-metadata-hasleader", "true"}, {"grpc-timeout", "1H"}, {"content-type", "application/x-www-form-urlencoded"}},
}

// variation is how often a habit differs from that of the real client.
const variation = 0.2

// Draw returns the habits of a real client, varied by what HTTP and gRPC allow.
//
// All habits come from one random stream, so a new draw changes the later ones for every seed, and so does a new added
// header. A new draw at the very end keeps the other habits of the twin test's seeds. It still changes those of many
// simulated seeds, because package draw calls Draw again and again on one stream until the habits suit its plan.
func Draw(r *rand.Rand, hasTLS bool) Habits {
	h := realClients[r.IntN(len(realClients))]
	h.Connections, h.Version = OneConnection, HTTP2
	if h.API == JSON {
		h.Version, h.StatedLength, h.OmitsDeadline, h.Usage.Cancel = HTTP11, LengthOfAllCalls, true, CloseStream
	}

	h.Headers = slices.Clone(h.Headers)
	for _, added := range slices.Concat(addedHeaders, addedByAPI[h.API]) {
		if r.Float64() < variation/3 {
			h.Headers = append(h.Headers, added)
		}
	}
	vary(r, &h.Connections, PoolOfConnections, ConnectionPerCall)
	vary(r, &h.StatedLength, "", LengthOfUnaryCalls, LengthOfAllCalls)
	vary(r, &h.InPieces, false, true)
	if h.API == GRPC {
		h.varyGRPC(r)
	} else {
		h.varyJSON(r, hasTLS)
	}
	if h.Version == HTTP2 {
		vary(r, &h.Ping, 500*time.Millisecond, 10*time.Second)
		vary(r, &h.Window, 64<<10)
		h.OffersHTTP1 = hasTLS && (h.API == JSON || r.Float64() < 2*variation)
	}
	if h.Version == HTTP11 && h.IsDuplex() {
		// With this header, net/http writes a response under the lock of the pending read of an open body. So neither etcd nor
		// the gateway answers, and waiting for a lock stops virtual time.
		h.Headers = slices.DeleteFunc(h.Headers, func(header Header) bool { return header == expectsContinue })
	}
	h.varyUsage(r)
	return h
}

// vary sometimes replaces a habit by one of the others.
func vary[T comparable](r *rand.Rand, habit *T, others ...T) {
	if r.Float64() < variation {
		*habit = others[r.IntN(len(others))]
	}
}

func (h *Habits) varyGRPC(r *rand.Rand) {
	vary(r, &h.OmitsDeadline, false, true)
	vary(r, &h.ReceiveLimit, 256<<10)
	if !slices.ContainsFunc(h.Headers, func(header Header) bool { return header.Name == "grpc-encoding" }) {
		vary(r, &h.Gzip, true)
	}
	vary(r, &h.Usage.TokenHeader, "token", "authorization")
}

func (h *Habits) varyJSON(r *rand.Rand, hasTLS bool) {
	if vary(r, &h.Version, HTTP10); hasTLS && r.Float64() < 2*variation {
		h.Version = HTTP2
	}
	if h.Version == HTTP10 { // It has no chunks.
		h.StatedLength, h.Connections = LengthOfAllCalls, ConnectionPerCall
	} else {
		vary(r, &h.StatedLength, "")
	}
	for _, spelling := range []*bool{&h.JSON.BetaPrefix, &h.JSON.OlderPaths, &h.JSON.CamelCase, &h.JSON.EnumNumbers, &h.JSON.Zeros} {
		vary(r, spelling, !*spelling)
	}
}

func (h *Habits) varyUsage(r *rand.Rand) {
	u := &h.Usage
	vary(r, &u.Watches, SharedStream, StreamPerWatch, StreamPerResponse)
	vary(r, &u.OwnWatchIDs, !u.OwnWatchIDs)
	vary(r, &u.Cancel, CloseStream, CancelRequest, CancelAndHalfClose)
	vary(r, &u.SharesRenewals, !u.SharesRenewals)
	vary(r, &u.Login, LoginOnce, LoginAfterRefusal, LoginPerCall, LoginElsewhere)
	if h.IsDuplex() {
		return
	}
	if u.Cancel, u.SharesRenewals = CloseStream, false; u.Watches == SharedStream {
		u.Watches = StreamPerWatch
	}
}
