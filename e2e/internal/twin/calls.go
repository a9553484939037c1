package twin

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// hangTime is how long a call without a deadline may take before it counts as hanging.
const hangTime = 30 * time.Second

// response is nil if a call has failed.
type response = proto.Message

func (s *side) record(observations ...observation) {
	followsRest := time.Since(s.lastCall) > time.Minute
	for _, o := range observations {
		o.step, o.followsRest = s.step, followsRest
		if s.habits.Usage.ChecksTerm && o.term > 0 && o.term < s.newestTerm {
			o.text += ", with an older raft term than before"
		}
		s.newestTerm = max(s.newestTerm, o.term)
		if s.transcript = append(s.transcript, o); o.isCall() && o.subject != pb.Maintenance_HashKV_FullMethodName { // JSON relays it.
			s.lastCall = time.Now()
		}
	}
}

func (s *side) withToken(token string) context.Context {
	if token == "" {
		return s.ctx
	}
	header := s.habits.Usage.TokenHeader
	if s.habits.API == wire.JSON {
		header = rpctypes.TokenFieldNameSwagger
	}
	return metadata.AppendToOutgoingContext(s.ctx, header, token)
}

func (s *side) logIn() {
	if s.tokens == noPasswords || s.entry == viaLibrary { // clientv3 logs in by itself.
		return
	}
	conn := s.conn
	if s.habits.Usage.Login == wire.LoginElsewhere {
		conn = s.connect()
		defer conn.Close()
	}
	login, o := s.attempt(s.ctx, conn, request{pb.Auth_Authenticate_FullMethodName, &pb.AuthenticateRequest{Name: s.user.name, Password: s.user.password}})
	if s.record(o); login != nil {
		s.token = login.(*pb.AuthenticateResponse).GetToken()
	}
}

// isAboutToken takes the text of an error, because the lock RPCs and watches have no code for it.
func isAboutToken(failure string) bool {
	for _, err := range []error{rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision, rpctypes.ErrUserEmpty} {
		if strings.Contains(failure, err.Error()) {
			return true
		}
	}
	return false
}

// withLogin logs in as the client does: before the attempt, after it has been refused for its token, or not at all.
// The attempt returns its failure as text.
func (s *side) withLogin(attempt func() (failure string)) {
	if s.habits.Usage.Login == wire.LoginPerCall {
		s.logIn()
	}
	for retries := s.habits.Usage.Retries(); isAboutToken(attempt()) && retries > 0; retries-- {
		s.logIn()
	}
}

func (s *side) call(r request) response { return s.callWithin(0, r) }

// callWithin records a call. A timeout of zero means none.
func (s *side) callWithin(timeout time.Duration, r request) (result response) {
	s.withLogin(func() string {
		ctx := s.withToken(s.token)
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		var o observation
		result, o = s.attempt(ctx, s.conn, r)
		s.record(o)
		return o.text
	})
	return result
}

// openConnections makes a call on each connection of a pool, so that the next ones need no handshake or login.
func (s *side) openConnections() {
	for range 3 {
		s.call(request{pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte(keys[0]), CountOnly: true}})
	}
}

// unlessHanging returns a context that is cancelled after [hangTime]. A deadline would be sent to the server.
func unlessHanging(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(hangTime, cancel)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// attempt makes one call. Several goroutines may do so at once.
func (s *side) attempt(ctx context.Context, conn connection, r request) (response, observation) {
	method, err := wire.Describe(r.method)
	s.must(err)
	ctx, cancel := unlessHanging(ctx)
	defer cancel()
	began, result := time.Now(), newMessage(method.Output())
	var header, trailer metadata.MD
	var downloaded int
	if method.IsStreamingServer() {
		header, trailer, err = download(ctx, conn, r, result.ProtoReflect().Type(), func(part proto.Message) {
			proto.Merge(result, part)
			downloaded += proto.Size(part)
		})
	} else {
		err = conn.Invoke(ctx, r.method, r.message, result, grpc.Header(&header), grpc.Trailer(&trailer))
	}
	o := observeCall(subject(r.method), result, err, began)
	o.size = max(o.size, downloaded) + proto.Size(r.message)
	if o.head = s.headOf(header, trailer); err != nil {
		return nil, o
	}
	return result, o
}

func newMessage(described protoreflect.MessageDescriptor) proto.Message {
	generated, _ := protoregistry.GlobalTypes.FindMessageByName(described.FullName()) // The method's package has registered it.
	return generated.New().Interface()
}

// download passes each response of a stream to a function.
func download(ctx context.Context, conn connection, r request, parts protoreflect.MessageType, take func(proto.Message)) (header, trailer metadata.MD, _ error) {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, r.method)
	if err != nil {
		return nil, nil, err
	}
	_ = stream.SendMsg(r.message) // RecvMsg reports a failure.
	_ = stream.CloseSend()
	for err == nil {
		part := parts.New().Interface()
		if err = stream.RecvMsg(part); err == nil {
			take(part)
		}
	}
	if header, _ = stream.Header(); err == io.EOF {
		err = nil
	}
	return header, stream.Trailer(), err
}

func (s *side) getPage(path string) {
	ctx, cancel := unlessHanging(s.ctx)
	defer cancel()
	began := time.Now()
	header, body, err := s.conn.(*wire.Client).Get(ctx, path)
	o := observeCall(page, nil, err, began)
	if o.head = s.headOf(header, nil); err == nil {
		o.text = fmt.Sprintf("%q", storageVersion.ReplaceAll(body, nil))
	}
	s.record(o)
}

var bothWays = &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}

// renew sends the renewals together. A client that does not share its stream half-closes it, and reads it to its end.
func (s *side) renew(ids []int64) {
	s.withLogin(func() (failure string) {
		stream, began := s.renewals, time.Now()
		if stream == nil {
			var err error
			stream, err = s.conn.NewStream(s.withToken(s.token), bothWays, pb.Lease_LeaseKeepAlive_FullMethodName)
			s.must(err)
		}
		for _, id := range ids {
			_ = stream.SendMsg(&pb.LeaseKeepAliveRequest{ID: id}) // RecvMsg reports a failure.
		}
		expected := len(ids)
		if s.renewals = stream; !s.habits.Usage.SharesRenewals {
			_ = stream.CloseSend()
			s.renewals, expected = nil, expected+1
		}
		for range expected {
			renewed := &pb.LeaseKeepAliveResponse{}
			err := s.receive(stream, renewed)
			o := observeCall(pb.Lease_LeaseKeepAlive_FullMethodName, renewed, err, began)
			if s.record(o); err != nil {
				s.renewals = nil
				return o.text
			}
			began = time.Now()
		}
		return ""
	})
}

// receive gives up after [hangTime]. The stream must not be used after that.
func (s *side) receive(stream grpc.ClientStream, into proto.Message) error {
	result := make(chan error, 1)
	go func() { result <- stream.RecvMsg(into) }()
	select {
	case err := <-result:
		return err
	case <-time.After(hangTime):
		return errHangs
	}
}
