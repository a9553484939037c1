// Package jsonapi is for the gateway's gRPC mode, and serves etcd's JSON API by translating it into gRPC calls, with
// the generated handlers that etcd uses itself. It has no failover rule: the calls go to package forward, like those of
// a gRPC client.
//
// A client must not be able to tell the gateway from a member, so a member answers wherever we might differ. Its own
// answer is always right, and gives no access that it would refuse. A member gets the request in these cases:
//
//   - etcd does not admit JSON for it (access.go), or the endpoints have never served gRPC ([Config.HasGRPC]).
//   - The route is unknown, or is about one member ([Handler.routeOf]).
//   - The body of a unary call cannot be decoded ([isLeftToMember]).
//   - The call has failed without an effect, and with an error that differs between builds ([dependsOnMember]).
//
// The tests TestJSONParity* in e2e/acceptance compare the gateway with a member. They leave out these differences:
//
//   - A stream without a token is rejected, where etcd with TLS may run it under the name in its own certificate.
//   - A stream whose first message is malformed gets status 400, where etcd 3.6 and later never respond.
//   - Responses have no HTTP trailers, and from etcd 3.6 on their white space can differ from etcd's.
package jsonapi

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	etcdgw "go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	electiongw "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb/gw"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	lockgw "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb/gw"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
)

// Config says where requests go.
type Config struct {
	Channel         grpc.ClientConnInterface
	MaxRequestBytes int          // The limit of Channel, for a request in the protobuf encoding.
	ToMember        http.Handler // It passes a request to a member as it is.
	PrefersMember   bool         // The user has chosen which member ToMember takes, so that one gets Status and the like.
	// AdmitMemberJob returns why a request may not defragment or hash a member. Its context has the outgoing metadata.
	AdmitMemberJob func(context.Context) error

	// Members returns the endpoints of the members, the healthiest first. Dial connects to one for HTTP/1.1.
	Members func() []string
	Dial    func(ctx context.Context, endpoint string) (net.Conn, error)
	// HasGRPC is called after a member has answered in HTTP, and may wait. It reports whether Channel can reach one too.
	HasGRPC func(context.Context) bool
}

// Handler serves every HTTP request that is not a gRPC call.
type Handler struct {
	toMember        http.Handler
	prefersMember   bool
	admitMemberJob  func(context.Context) error
	maxMessageBytes int
	access          *accessCache
	routes          map[dialect]*runtime.ServeMux
}

// New returns a handler that has to be closed.
func New(c Config) *Handler {
	h := &Handler{
		toMember: c.ToMember, prefersMember: c.PrefersMember, admitMemberJob: c.AdmitMemberJob, maxMessageBytes: maxMessageBytes(c.MaxRequestBytes),
		access: newAccessCache(accessProber{c.Members, c.Dial, c.HasGRPC}.probe), routes: make(map[dialect]*runtime.ServeMux),
	}
	for _, d := range dialects {
		h.routes[d] = newRoutes(d, observedChannel{c.Channel})
	}
	return h
}

// Close ends the handler's own requests to members.
func (h *Handler) Close() { h.access.close() }

// newRoutes returns etcd's generated handlers. They do not write errors, but leave them in the request's [exchange].
func newRoutes(d dialect, channel grpc.ClientConnInterface) *runtime.ServeMux {
	routes := runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, newMarshaler(d)),
		runtime.WithLegacyHeaderMatching(), // etcd takes headers such as Grpc-Metadata-Hasleader.
		runtime.WithErrorHandler(func(ctx context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, _ http.ResponseWriter, _ *http.Request, err error) {
			exchangeOf(ctx).err = err
		}),
	)
	// These functions only add routes. They neither use the context nor fail.
	unused := context.Background()
	_ = etcdgw.RegisterKVHandlerClient(unused, routes, pb.NewKVClient(channel))
	_ = etcdgw.RegisterWatchHandlerClient(unused, routes, pb.NewWatchClient(channel))
	_ = etcdgw.RegisterLeaseHandlerClient(unused, routes, pb.NewLeaseClient(channel))
	_ = etcdgw.RegisterClusterHandlerClient(unused, routes, pb.NewClusterClient(channel))
	_ = etcdgw.RegisterMaintenanceHandlerClient(unused, routes, pb.NewMaintenanceClient(channel))
	_ = etcdgw.RegisterAuthHandlerClient(unused, routes, pb.NewAuthClient(channel))
	_ = lockgw.RegisterLockHandlerClient(unused, routes, v3lockpb.NewLockClient(channel))
	_ = electiongw.RegisterElectionHandlerClient(unused, routes, v3electionpb.NewElectionClient(channel))
	return routes
}

// routeOf returns the path of the generated handler for a request, unless only a member can serve it.
func (h *Handler) routeOf(r *http.Request) (path string, isTranslated bool) {
	path = r.URL.Path
	if rest, isAlias := strings.CutPrefix(path, "/v3beta/"); isAlias {
		path = "/v3/" + rest
	}
	// These calls are about one member. Older releases also have a single route for Hash and HashKV.
	isForOneMember := strings.HasPrefix(path, "/v3/maintenance/hash") || h.prefersMember && strings.HasPrefix(path, "/v3/maintenance/")
	return path, r.Method == http.MethodPost && strings.HasPrefix(path, "/v3/") && !isForOneMember
}

// isMemberJob reports whether a route defragments or hashes the database of one member. Such a request can be relayed, also
// as a WebSocket, and package forward would then not see it.
func isMemberJob(path string) bool {
	return path == "/v3/maintenance/defragment" || path == "/v3/maintenance/hash" || path == "/v3/maintenance/hashkv"
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, isTranslated := h.routeOf(r)
	if !isTranslated {
		h.passToMember(w, r, path)
		return
	}
	switch access, err := h.access.of(r); {
	case err != nil:
		etcd35.writeError(w, status.Convert(err)) // The dialect is not known. The errors of 3.5 have the fields of all.
	case !access.isAdmitted:
		h.passToMember(w, r, path)
	default:
		maps.Copy(w.Header(), access.cors)
		h.translate(w, r, path, access)
	}
}

// passToMember relays a request, unless it is a job that the gateway refuses.
func (h *Handler) passToMember(w http.ResponseWriter, r *http.Request, path string) {
	if isMemberJob(path) {
		if err := h.admitMemberJob(withToken(r)); err != nil {
			h.refuseJob(w, r, err)
			return
		}
	}
	h.toMember.ServeHTTP(w, r)
}

// refuseJob uses a member's dialect and headers if it can, because the error may be etcd's own, as for an invalid token.
func (h *Handler) refuseJob(w http.ResponseWriter, r *http.Request, why error) {
	d := etcd35 // Its errors have the fields of all dialects.
	if access, err := h.access.of(r); err == nil && access.isAdmitted {
		d = access.dialect
		maps.Copy(w.Header(), access.cors)
	}
	d.writeError(w, status.Convert(why))
}

// withToken returns the context for a call on behalf of a request.
func withToken(r *http.Request) context.Context {
	token := cmp.Or(r.Header.Get("Authorization"), r.Header.Get(runtime.MetadataHeaderPrefix+rpctypes.TokenFieldNameGRPC))
	if token == "" {
		return r.Context()
	}
	return metadata.AppendToOutgoingContext(r.Context(), rpctypes.TokenFieldNameGRPC, token)
}

// translate serves a request that etcd would admit.
//
// Each message of a stream is one HTTP chunk, because the generated handlers flush after it. As with etcd, the newline
// after a message above 2 KiB, the size of net/http's buffer, is a chunk of its own.
func (h *Handler) translate(w http.ResponseWriter, r *http.Request, path string, a *access) {
	d := a.dialect
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	body := newRequestBody(w, r, path, h.maxMessageBytes, cancel)
	if err := body.load(); err != nil {
		body.refuse(d, err)
		return
	}
	if d != etcd36 {
		w.Header().Set("Content-Type", contentType) // Also for a stream without a message.
	}
	x := &exchange{}
	h.routes[d].ServeHTTP(w, forRoutes(withExchange(ctx, x), r, path, body))

	if isLeftToMember(r, a, x) {
		clear(w.Header())
		h.passToMember(w, body.replay(), path)
		return
	}
	switch fault := body.finish(); {
	case fault != nil && !x.hasResponded:
		d.writeError(w, d.statusOf(fault))
	case fault != nil:
		d.writeStreamError(w, d.statusOf(fault), x.hasResponded)
	case x.err == nil:
	case x.isStream:
		d.writeStreamError(w, status.Convert(x.err), x.hasResponded)
	default:
		d.writeError(w, status.Convert(x.err))
	}
}

// isLeftToMember reports whether a member has to answer a request that the generated handlers have failed. That is so if
// they have made no call for it, or if a unary call has failed with an error that [dependsOnMember].
func isLeftToMember(r *http.Request, a *access, x *exchange) bool {
	switch {
	case x.err == nil:
		return false
	case !x.hasCalled: // The route is unknown, or the request could not be decoded.
		return true
	}
	return !x.isStream && dependsOnMember(r, a, status.Convert(x.err))
}

// dependsOnMember reports whether the response to a failed call is one that only a member knows. These errors show that
// the call had no effect, so the member can be given the request.
func dependsOnMember(r *http.Request, a *access, failure *status.Status) bool {
	switch {
	case failure.Code() == codes.Unimplemented: // A release that lacks the method has no route for it.
		return true
	case failure.Code() == codes.FailedPrecondition: // Its status is 412 in Debian's 3.4, and 400 in that of etcd's makers.
		return a.dialect == etcd34
	}
	// Without a token and this header, a member makes the call under the name in its own certificate. The error
	// of a lock RPC has only its text.
	return a.hasTLS && r.Header["Accept"] == nil && failure.Message() == rpctypes.ErrUserEmpty.Error()
}

// forRoutes returns the request as the generated handlers get it. It has only the headers that mean something to etcd,
// because the handlers would forward others too, and log those that they cannot parse.
func forRoutes(ctx context.Context, r *http.Request, path string, body *requestBody) *http.Request {
	// etcd recognizes a JSON call by this header, which becomes the metadata grpcgateway-accept. It then never takes the
	// certificate of the connection, which is the gateway's, for the caller's. Every call has the header, so that this
	// also holds before a probe has shown that authentication is on.
	header := http.Header{"Accept": {"*/*"}}
	for name, values := range r.Header {
		if name == "Authorization" || strings.HasPrefix(name, "Grpc-") {
			header[name] = values
		}
	}
	return (&http.Request{Method: r.Method, URL: &url.URL{Path: path}, Header: header, Body: body}).WithContext(forward.WithUserAgent(ctx, r.UserAgent()))
}
