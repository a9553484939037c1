package jsonapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"

	//lint:ignore SA1019 etcd 3.4 and 3.5 use this package, and it accepts other input than its successor.
	"github.com/golang/protobuf/jsonpb"
	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

// dialect is the form that the JSON API has in some releases of etcd. It comes from the version of grpc-gateway that
// they are built with. Errors differ most.
//
// The types below give the fields of each dialect's errors, in their order. Only from 3.6 on does a newline follow the
// error that ends a stream. Messages are decoded with jsonpb in 3.4 and 3.5, and with protojson from 3.6 on.
type dialect int

const (
	etcd34 dialect = iota // grpc-gateway up to 1.11
	etcd35                // grpc-gateway 1.16
	etcd36                // grpc-gateway 2, also in later releases
)

var dialects = []dialect{etcd34, etcd35, etcd36}

// The bodies of errors. Clients should not depend on the order of fields, but it tells the releases apart.
type (
	error34 struct {
		Error   string     `json:"error,omitempty"`
		Message string     `json:"message,omitempty"`
		Code    codes.Code `json:"code"`
	}
	error35 struct {
		Error   string     `json:"error,omitempty"`
		Code    codes.Code `json:"code"`
		Message string     `json:"message,omitempty"`
	}
	error36 struct {
		Code    codes.Code `json:"code"`
		Message string     `json:"message,omitempty"`
	}
	// streamErrorBefore36 is the error in the last message of a stream. From 3.6 on, that is an error36.
	streamErrorBefore36 struct {
		GRPCCode   codes.Code `json:"grpc_code"`
		HTTPCode   int        `json:"http_code"`
		Message    string     `json:"message,omitempty"`
		HTTPStatus string     `json:"http_status,omitempty"`
	}
	lastMessage[E streamErrorBefore36 | error36] struct {
		Error E `json:"error"`
	}
)

// dialectOf returns the [dialect] of a member, given its response to the probe, whose body is not JSON. The gateway then
// uses that dialect for its own responses and errors. It reports false if the response is not the error of a generated
// handler.
func dialectOf(body []byte) (_ dialect, isEtcds bool) {
	var e error35
	switch {
	case json.Unmarshal(body, &e) != nil || e.Code != codes.InvalidArgument:
		return 0, false
	case e.Error == "":
		return etcd36, true
	case bytes.Index(body, []byte(`"message"`)) < bytes.Index(body, []byte(`"code"`)):
		return etcd34, true
	}
	return etcd35, true
}

func (d dialect) httpStatus(code codes.Code) int {
	if d != etcd36 && code == codes.Canceled {
		return http.StatusRequestTimeout
	}
	return runtime.HTTPStatusFromCode(code)
}

// statusOf takes a fault of the request's body. If the first message of a stream is malformed, etcd 3.6 and later never
// respond, so the gateway chooses status 400.
func (d dialect) statusOf(fault error) *status.Status {
	s, isStatus := status.FromError(fault)
	if !isStatus && d == etcd36 {
		return status.New(codes.InvalidArgument, fault.Error())
	}
	return s
}

// writeError sends the whole response.
func (d dialect) writeError(w http.ResponseWriter, s *status.Status) {
	var body []byte // These types cannot fail to be encoded.
	switch d {
	case etcd34:
		body, _ = json.Marshal(error34{Error: s.Message(), Message: s.Message(), Code: s.Code()})
	case etcd35:
		body, _ = json.Marshal(error35{Error: s.Message(), Code: s.Code(), Message: s.Message()})
	default:
		body, _ = json.Marshal(error36{Code: s.Code(), Message: s.Message()})
		if s.Code() == codes.Unauthenticated {
			w.Header().Set("Www-Authenticate", s.Message())
		}
	}
	w.Header().Del("Transfer-Encoding") // A handler may have prepared a stream.
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(d.httpStatus(s.Code()))
	_, _ = w.Write(body)
}

// writeStreamError ends a stream. The error determines the HTTP status only if it is the first message.
func (d dialect) writeStreamError(w http.ResponseWriter, s *status.Status, hasResponded bool) {
	code := d.httpStatus(s.Code())
	if !hasResponded {
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(code)
	}
	if d == etcd36 {
		body, _ := json.Marshal(lastMessage[error36]{error36{Code: s.Code(), Message: s.Message()}})
		_, _ = w.Write(append(body, '\n'))
		return
	}
	body, _ := json.Marshal(lastMessage[streamErrorBefore36]{streamErrorBefore36{s.Code(), code, s.Message(), http.StatusText(code)}})
	_, _ = w.Write(body)
}

const contentType = "application/json"

// marshaler encodes and decodes the messages of a dialect, with the library and the settings of its releases.
type marshaler struct {
	*runtime.JSONPb
	dialect dialect
}

func newMarshaler(d dialect) marshaler {
	return marshaler{dialect: d, JSONPb: &runtime.JSONPb{
		MarshalOptions: protojson.MarshalOptions{UseProtoNames: true}, UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
	}}
}

// Marshal implements runtime.Marshaler. protojson puts spaces into a unary response, which the older library does not.
// The messages of a stream come in a map, and are the same in every release.
//
// protojson varies its spaces with the program that it is built into, so ours can differ from those of a member.
func (m marshaler) Marshal(v message) ([]byte, error) {
	if events, ok := eventsIn(v); ok {
		return m.marshalEvents(events)
	}
	response, isUnary := v.(proto.Message)
	if !isUnary {
		return m.JSONPb.Marshal(v)
	}
	if m.dialect == etcd36 {
		list, _ := v.(*pb.RangeResponse)
		return m.MarshalOptions.MarshalAppend(bufferFor(response, len(list.GetKvs())), response)
	}
	var encoded bytes.Buffer
	err := (&jsonpb.Marshaler{OrigName: true}).Marshal(&encoded, protoadapt.MessageV1Of(response))
	return encoded.Bytes(), err
}

// eventsIn returns the watch response in a message of a stream, unless that has free text.
func eventsIn(v message) (*pb.WatchResponse, bool) {
	chunk, _ := v.(map[string]message)
	response, isWatch := chunk["result"].(*pb.WatchResponse)
	return response, isWatch && len(response.GetEvents()) > 0 && response.GetCancelReason() == ""
}

// fieldNameBytes is about what JSON adds to a key, an event or a header, apart from base64.
const fieldNameBytes = 128

// bufferFor has room for the text of a response with so many keys or events. A buffer that has to grow leaves several times
// its size as garbage.
func bufferFor(response proto.Message, entries int) []byte {
	return make([]byte, 0, proto.Size(response)/3*4+fieldNameBytes*(entries+1))
}

// marshalEvents gives the same bytes as JSONPb in one buffer. JSONPb copies them four times, and parses them to remove spaces
// and escape HTML. Events have only numbers, names and base64, so no space is part of a value and nothing needs escaping.
func (m marshaler) marshalEvents(r *pb.WatchResponse) ([]byte, error) {
	text := bufferFor(r, len(r.GetEvents()))
	text, err := m.MarshalOptions.MarshalAppend(append(text, `{"result":`...), r)
	if err != nil {
		return nil, err
	}
	compact := text[:0]
	for part := range bytes.SplitSeq(text, []byte(" ")) {
		compact = append(compact, part...)
	}
	return append(compact, '}'), nil
}

// NewDecoder implements runtime.Marshaler. The generated handlers pass it the request's body.
func (m marshaler) NewDecoder(body io.Reader) runtime.Decoder {
	return runtime.DecoderFunc(func(v message) error {
		return body.(*requestBody).decode(func(text []byte) error { return m.unmarshal(text, v) })
	})
}

func (m marshaler) unmarshal(text []byte, v message) error {
	into, ok := v.(proto.Message)
	switch {
	case !ok:
		return errors.New("quorumwise: a generated handler wants something other than a message")
	case m.dialect == etcd36:
		return m.UnmarshalOptions.Unmarshal(text, into)
	}
	return (&jsonpb.Unmarshaler{AllowUnknownFields: true}).Unmarshal(bytes.NewReader(text), protoadapt.MessageV1Of(into))
}
