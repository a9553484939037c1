// Package wire is for tests that imitate other languages, and provides an etcd client on plain HTTP, for gRPC and for
// JSON. It can send what clients in other languages send, most of which grpc-go cannot. Its [Client] is a
// grpc.ClientConnInterface, so etcd's generated stubs work on it.
//
// A habit is one way in which clients differ while they make the same calls, such as a header, the version of HTTP, or
// when they log in. Each is a field of [Habits]. The twin test and the stubs of a simulated seed both get theirs from
// [Draw]. docs/dev/testing.md says how to add one. Package habit is about something else: the further workers of a
// simulated seed.
//
//	habits.go   what a client can do differently
//	draw.go     the habits of real clients, and how a seed varies them
//	client.go   connections and requests
//	stream.go   one call, as a grpc.ClientStream
//	grpc.go     the encoding of gRPC
//	json.go     the encoding of etcd's JSON API
//	http10.go   HTTP/1.0, which net/http does not send
package wire

import (
	"fmt"
	"reflect"
	"strings"
	"time"
)

// Habits are what sets one client apart from another. [Client] follows those on the wire, and its caller the [Usage].
type Habits struct {
	Model string // The real client from which these habits were varied.
	API   API

	Version Version
	// OffersHTTP1 adds HTTP/1.1 to the TLS handshake of a client of HTTP/2, as general HTTP libraries do.
	OffersHTTP1 bool
	Connections Connections
	Ping        time.Duration // How long HTTP/2 is silent before a ping. Zero sends none.
	Window      int           // The flow-control window of a stream in HTTP/2. Zero means 4 MiB.
	ConnWindow  int           // That of the connection. Zero means 1 GiB.
	// SmallFrameBudget limits the [SmallFrameCost] of all unread messages on a connection. Beyond it, Rust's h2 closes the
	// connection. Only the twin test applies it. Zero means no limit.
	SmallFrameBudget int

	Headers       []Header // They are sent with every request.
	OmitsDeadline bool     // No grpc-timeout is sent.
	// SessionsRequireLeader adds the require-leader header of gRPC to renewals, locks and elections.
	SessionsRequireLeader bool

	StatedLength StatedLength
	// InPieces splits a request into small frames or chunks, and ends it with an empty one. Otherwise all messages that
	// are ready share a frame.
	InPieces bool

	Gzip         bool // For gRPC: requests are compressed.
	ReceiveLimit int  // For gRPC: a larger response fails the call. Zero means no limit.

	JSON JSONStyle

	Usage Usage
}

// API is one of etcd's two.
type API string

// The APIs.
const (
	GRPC API = "gRPC"
	JSON API = "JSON"
)

// Version is that of HTTP.
type Version string

// The versions. etcd serves JSON on HTTP/2 only with TLS.
const (
	HTTP10 Version = "HTTP/1.0"
	HTTP11 Version = "HTTP/1.1"
	HTTP2  Version = "HTTP/2"
)

// Connections says which connection a call takes. With HTTP/1.1, concurrent calls always open further ones.
type Connections string

// The ways to use connections.
const (
	OneConnection     Connections = "one"
	PoolOfConnections Connections = "pool"
	ConnectionPerCall Connections = "per call"
)

// Header is one line of a request's head.
type Header struct{ Name, Value string }

// StatedLength says which requests have a content-length. A stream that has one must send all its messages at once.
type StatedLength string

// The requests that can state their length. The zero value means none.
const (
	LengthOfUnaryCalls StatedLength = "unary calls"
	LengthOfAllCalls   StatedLength = "all calls"
)

// JSONStyle is how a client spells its requests.
type JSONStyle struct {
	BetaPrefix  bool // Paths begin with /v3beta.
	OlderPaths  bool // A method with two paths is called at its second, such as /v3/kv/lease/revoke.
	CamelCase   bool
	EnumNumbers bool
	Zeros       bool // Fields without a value are spelled out.
}

// Usage is how a client uses etcd's API.
type Usage struct {
	Watches     WatchStreams
	OwnWatchIDs bool
	Cancel      WatchCancel
	// SharesRenewals sends all renewals of leases on one stream, instead of opening one for each.
	SharesRenewals bool
	Login          Login
	TokenHeader    string // For gRPC. JSON has only Authorization.

	// Only the twin test follows the rest.
	HalfClosesEnded bool // With a [StreamPerWatch], it half-closes the stream of a watch that etcd has refused or cancelled.
	RetriesTwice    bool // See [Usage.Retries].
	ChecksTerm      bool // It rejects a response whose raft term is lower than an earlier one.
}

// Retries returns how often the client logs in again and repeats a call that is refused for its token.
func (u Usage) Retries() int {
	switch {
	case u.Login == LoginOnce:
		return 0
	case u.RetriesTwice:
		return 2
	}
	return 1
}

// WatchStreams says which stream a watch takes.
type WatchStreams string

// The ways to use watch streams.
const (
	SharedStream   WatchStreams = "one stream"
	StreamPerWatch WatchStreams = "a stream each"
	// StreamPerResponse closes the stream after the first events, and watches again from the next revision.
	StreamPerResponse WatchStreams = "a stream per response"
)

// WatchCancel says how a client ends a watch.
type WatchCancel string

// The ways to end a watch.
const (
	CloseStream        WatchCancel = "closes the stream"
	CancelRequest      WatchCancel = "cancel request"
	CancelAndHalfClose WatchCancel = "cancel request and half-close"
)

// Login says when a client logs in.
type Login string

// The times to log in.
const (
	LoginOnce         Login = "once"
	LoginAfterRefusal Login = "after a refusal"
	LoginPerCall      Login = "per call"
	// LoginElsewhere is like LoginAfterRefusal, on a connection that is closed afterwards.
	LoginElsewhere Login = "on another connection"
)

// IsDuplex reports whether the client can send further requests on a stream after it has begun to receive. With
// HTTP/1.1, etcd responds during a request only if it may close the connection afterwards.
func (h Habits) IsDuplex() bool {
	if h.StatedLength == LengthOfAllCalls {
		return false
	}
	return h.Version == HTTP2 || h.Version == HTTP11 && h.Connections == ConnectionPerCall
}

// String lists the habits that are set.
func (h Habits) String() string { return strings.Join(setFields(reflect.ValueOf(h)), ", ") }

func setFields(v reflect.Value) (fields []string) {
	for field, value := range v.Fields() {
		switch {
		case value.IsZero():
		case value.Kind() == reflect.Struct:
			fields = append(fields, setFields(value)...)
		case value.Kind() == reflect.Bool:
			fields = append(fields, field.Name)
		default:
			fields = append(fields, fmt.Sprintf("%s: %.400s", field.Name, fmt.Sprint(value)))
		}
	}
	return fields
}
