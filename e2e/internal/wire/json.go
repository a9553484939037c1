package wire

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// jsonEncoding follows the JSON API of etcd 3.6 and later.
type jsonEncoding struct{ style JSONStyle }

// Describe finds a method, such as /etcdserverpb.KV/Put, among the services that this program has imported.
func Describe(method string) (protoreflect.MethodDescriptor, error) {
	name := strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", ".")
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	if err != nil {
		return nil, fmt.Errorf("the method %s: %w", method, err)
	}
	return found.(protoreflect.MethodDescriptor), nil
}

// path takes the route from the annotations in etcd's protobuf files.
func (e jsonEncoding) path(method string) (string, error) {
	described, err := Describe(method)
	if err != nil {
		return "", status.Error(codes.Unimplemented, err.Error())
	}
	rule := proto.GetExtension(described.Options(), annotations.E_Http).(*annotations.HttpRule)
	if older := rule.GetAdditionalBindings(); e.style.OlderPaths && len(older) > 0 {
		rule = older[0]
	}
	switch {
	case rule.GetPost() == "":
		return "", status.Errorf(codes.Unimplemented, "the JSON API has no route for %s", method)
	case e.style.BetaPrefix:
		return strings.Replace(rule.GetPost(), "/v3/", "/v3beta/", 1), nil
	}
	return rule.GetPost(), nil
}

func (jsonEncoding) addHeaders(ctx context.Context, header http.Header) {
	md, _ := metadata.FromOutgoingContext(ctx)
	for name, values := range md {
		if name == rpctypes.TokenFieldNameGRPC || name == rpctypes.TokenFieldNameSwagger {
			header["Authorization"] = values
		} else {
			header[http.CanonicalHeaderKey("Grpc-Metadata-"+name)] = values
		}
	}
}

func (e jsonEncoding) encode(m message) ([]byte, error) {
	options := protojson.MarshalOptions{UseProtoNames: !e.style.CamelCase, UseEnumNumbers: e.style.EnumNumbers, EmitDefaultValues: e.style.Zeros}
	return options.Marshal(m.(proto.Message))
}

// jsonStatus is the body of an error.
type jsonStatus struct {
	Code    codes.Code `json:"code"`
	Message string     `json:"message"`
}

// jsonEnvelope is one message of a stream.
type jsonEnvelope struct {
	Result json.RawMessage `json:"result"`
	Error  *jsonStatus     `json:"error"`
}

func (jsonEncoding) decoder(response *http.Response, isStream bool) func(message) error {
	if response.StatusCode != http.StatusOK {
		return func(message) error { return failureOf(response) }
	}
	values := json.NewDecoder(response.Body)
	return func(m message) error {
		var next jsonEnvelope
		var err error
		if isStream {
			err = values.Decode(&next)
		} else {
			err = values.Decode(&next.Result)
		}
		switch {
		case err != nil:
			return err
		case next.Error != nil:
			return status.Error(next.Error.Code, next.Error.Message)
		}
		return protojson.Unmarshal(next.Result, m.(proto.Message))
	}
}

func failureOf(response *http.Response) error {
	body, err := io.ReadAll(response.Body)
	var ofCall jsonStatus
	var ofStream jsonEnvelope
	switch {
	case err != nil:
		return err
	case json.Unmarshal(body, &ofCall) == nil && ofCall.Code != codes.OK:
		return status.Error(ofCall.Code, ofCall.Message)
	case json.Unmarshal(body, &ofStream) == nil && ofStream.Error != nil:
		return status.Error(ofStream.Error.Code, ofStream.Error.Message)
	}
	return status.Errorf(codes.Unknown, "%s: %s", response.Status, body)
}
