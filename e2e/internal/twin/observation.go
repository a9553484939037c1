package twin

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// observation is one thing that the client has seen.
type observation struct {
	step    int
	subject subject
	code    codes.Code
	text    string // The normalized message, or the text of the error.
	head    string // The headers and trailers.
	term    uint64 // The raft term of the response to a call. It differs between the clusters.

	took  time.Duration // For a call, until its response. For an event, since its write.
	size  int           // How many bytes had to be transferred in that time, at most.
	hangs bool

	isInOutage bool // The cluster has no leader, or loses it during the call.

	// These say what the client has done, for the table of allowed differences.
	followsRest      bool // It is the first call of the program, or the first after a minute.
	lacksToken       bool // It is a call without a token to a cluster with passwords.
	isRepetition     bool // It is a Lock or Campaign by the holder.
	hasStartRevision bool // It is the creation of a watch that names its first revision.
	isSecondOfMany   bool // It is the creation of the second of three or more watches that were requested together.
	mayBeLateReply   bool // It is a reply to a progress request, on a stream that has had a watch from a future or compacted revision.
}

// subject is the full name of a method, or one of the following.
type subject string

const (
	page             subject = "page"
	watchCreation    subject = "creation of a watch"
	liveEvent        subject = "event"
	replayedEvent    subject = "event of a watch that can be behind"
	notification     subject = "response without events"
	periodicProgress subject = "periodic progress notifications"
	streamEnd        subject = "end of a stream"
	lockQueue        subject = "left in the queue of the lock"
	waitingCall      subject = "call that waits for a lock"
	backlog          subject = "backlog of a slow reader"
	leftovers        subject = "left in the cluster"
)

// isCall reports whether the client has waited for a response of the API.
func (o observation) isCall() bool {
	return strings.HasPrefix(string(o.subject), "/") || o.subject == watchCreation
}

func (o observation) String() string {
	return fmt.Sprintf("%s, after %v: %v %.1500s\n    %s", o.subject, o.took, o.code, o.text, o.head)
}

var errHangs = errors.New("there is no response")

// These are texts of observations without a message.
const (
	orderlyEnd = "the server has ended the stream without an error"
	stillOpen  = "the stream is open"
	emptyQueue = "0 keys"
)

// twice ends the text of a progress reply that has arrived twice for one request.
const twice = ", twice"

// sizeError is gRPC's own. Its details depend on whether the message has arrived compressed.
var sizeError = regexp.MustCompile(`^(grpc: received message) .*larger than max.*`)

func observeCall(what subject, result proto.Message, err error, began time.Time) observation {
	o := observation{subject: what, took: time.Since(began), hangs: time.Since(began) >= hangTime}
	switch {
	case err == io.EOF:
		o.text = orderlyEnd
	case err != nil:
		o.code, o.text = status.Code(err), sizeError.ReplaceAllString(status.Convert(err).Message(), "$1")
	case result != nil:
		o.text, o.size = textOf(result), proto.Size(result)
		if r, hasHeader := result.(interface{ GetHeader() *pb.ResponseHeader }); hasHeader {
			o.term = r.GetHeader().GetRaftTerm()
		}
	}
	return o
}

// isReadByClients leaves out the headers that HTTP and gRPC libraries keep to themselves, and those that are compared
// as the status. CORS is for browsers, which cannot speak gRPC. etcd also copies the headers of its internal call for a
// JSON request, which say nothing about that request.
func isReadByClients(header string, api wire.API) bool {
	if slices.Contains([]string{"date", "content-length", "connection", "trailer", "grpc-encoding", "grpc-status", "grpc-message"}, header) {
		return false
	}
	if api == wire.GRPC {
		return !strings.HasPrefix(header, "access-control-")
	}
	return !strings.HasPrefix(header, "grpc-metadata-") && !strings.HasPrefix(header, "grpc-trailer-")
}

// headOf joins headers and trailers. A gRPC server may send an error with its headers, and etcd does so only without TLS.
// eetcd depends on that, so there it is compared. grpc-go shows the application only metadata, of which etcd sends none.
func (s *side) headOf(header, trailer metadata.MD) string {
	if s.entry == viaLibrary {
		return ""
	}
	var lines []string
	all := metadata.Join(header, trailer)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if isReadByClients(name, s.habits.API) {
			lines = append(lines, fmt.Sprint(name, ": ", all[name]))
		}
	}
	if s.habits.API == wire.GRPC && s.tls == noTLS && header["grpc-status"] != nil {
		lines = append(lines, "only trailers")
	}
	return strings.Join(lines, "; ")
}

// storageVersion is in /version and Status from some seconds after a member's start on.
var storageVersion = regexp.MustCompile(`"storage":"[^"]*"`)

// textOf prints a message without the values in which two equal clusters differ.
func textOf(m proto.Message) string {
	if m == nil || !m.ProtoReflect().IsValid() {
		return ""
	}
	m = proto.Clone(m)
	_ = protorange.Range(m.ProtoReflect(), func(path protopath.Values) error { // It returns only our errors.
		if part, isMessage := path.Index(-1).Value.Interface().(protoreflect.Message); isMessage {
			normalize(part.Interface())
			abbreviate(part)
		}
		return nil
	})
	return "{" + strings.Join(strings.Fields(prototext.MarshalOptions{}.Format(m)), " ") + "}"
}

// normalize keeps of an ID or a counter only whether it is set, and sorts what etcd returns in any order.
func normalize(m proto.Message) {
	switch m := m.(type) {
	case *pb.ResponseHeader:
		m.ClusterId, m.MemberId, m.RaftTerm = min(m.ClusterId, 1), min(m.MemberId, 1), min(m.RaftTerm, 1)
	case *pb.AuthenticateResponse:
		m.Token = fmt.Sprint("parts: ", strings.Count(m.Token, ".")+1)
	case *pb.LeaseGrantResponse:
		if !slices.Contains(leaseIDs, m.ID) {
			m.ID = min(m.ID, 1)
		}
	case *pb.LeaseTimeToLiveResponse:
		m.TTL = min(m.TTL, 1)
		slices.SortFunc(m.Keys, bytes.Compare)
	case *pb.LeaseLeasesResponse:
		slices.SortFunc(m.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
	case *pb.MemberListResponse:
		slices.SortFunc(m.Members, func(a, b *pb.Member) int { return strings.Compare(a.Name, b.Name) })
	case *pb.Member:
		m.ID = min(m.ID, 1)
	case *pb.StatusResponse:
		m.Leader, m.RaftTerm, m.RaftIndex, m.RaftAppliedIndex = min(m.Leader, 1), min(m.RaftTerm, 1), min(m.RaftIndex, 1), min(m.RaftAppliedIndex, 1)
		m.DbSize, m.DbSizeInUse, m.StorageVersion = min(m.DbSize, 1), min(m.DbSizeInUse, 1), ""
	case *pb.SnapshotResponse:
		m.RemainingBytes, m.Blob, m.Version = 0, fmt.Append(nil, "the last part has ", len(m.Blob), " bytes"), ""
	}
}

// abbreviate replaces long values by their length and checksum.
func abbreviate(m protoreflect.Message) {
	const longest = 40
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if value, isBytes := v.Interface().([]byte); isBytes && len(value) > longest {
			m.Set(field, protoreflect.ValueOfBytes(fmt.Appendf(nil, "%d bytes, CRC %x", len(value), crc32.ChecksumIEEE(value))))
		}
		return true
	})
}
