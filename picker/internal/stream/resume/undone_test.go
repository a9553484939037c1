package resume

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// The cluster has had formerRevision, and the member that creates the watches is at memberRevision.
const memberRevision, formerRevision = 50, 90

// createFrom has a member create a watch with the given start revision.
func createFrom(st *Stream, start int64, created *pb.ResponseHeader) {
	st.session.OnRequest(time.Time{}, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: keyWatch(start)}})
	answerCreation(st, created)
	st.session.TakeResponse()
}

func answerCreation(st *Stream, created *pb.ResponseHeader) {
	r := &pb.WatchResponse{Header: created, Created: true, WatchId: st.TakeRequests()[0].GetCreateRequest().GetWatchId()}
	st.DoubtStart(r, formerRevision)
	st.OnResponse(r)
}

func TestWatchEndsOnlyIfAReadShowsThatItsStartIsUndone(t *testing.T) {
	member, proxy := header(memberRevision), &pb.ResponseHeader{Revision: memberRevision}
	foreign := &pb.ResponseHeader{ClusterId: member.ClusterId + 1, MemberId: 1, Revision: memberRevision}
	for name, tt := range map[string]struct {
		start         int64
		created, read *pb.ResponseHeader
		reads, ends   bool
	}{
		"no start revision":         {start: 0, created: member},
		"the next revision":         {start: memberRevision + 1, created: member},
		"a future revision":         {start: formerRevision + 2, created: member},
		"a header of grpc-proxy":    {start: formerRevision, created: proxy},
		"the first undone revision": {start: memberRevision + 2, created: member, read: member, reads: true, ends: true},
		"the last undone revision":  {start: formerRevision + 1, created: member, read: member, reads: true, ends: true},
		"a member that lags":        {start: formerRevision + 1, created: member, read: header(formerRevision), reads: true},
		"a read that fails":         {start: formerRevision, created: member, reads: true},
		"a read at another cluster": {start: formerRevision, created: member, read: foreign, reads: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := NewSession()
			st := s.Open()
			createFrom(st, tt.start, tt.created)
			if st.HasStartRead() != tt.reads {
				t.Fatalf("a read is queued: %t, want %t", st.HasStartRead(), tt.reads)
			}
			if tt.reads {
				read := st.TakeStartRead()
				if read.Request.GetSerializable() {
					t.Error("a member that lags could answer the read with its old revision")
				}
				s.OnStartRead(read, tt.read)
			}
			r, _ := s.TakeResponse()
			if ends := r.GetCompactRevision() == memberRevision && r.WasUndone; ends != tt.ends || s.HasWatches() == tt.ends {
				t.Errorf("the client gets %v, want an end: %t", r, tt.ends)
			}
		})
	}
}

func TestStartReadDecidesNothingAboutALaterWatch(t *testing.T) {
	s := NewSession()
	st := s.Open()
	createFrom(st, formerRevision, header(memberRevision))
	read := st.TakeStartRead()
	createFrom(st, formerRevision, header(memberRevision))
	s.OnStartRead(read, header(memberRevision))
	if s.Watches() != 1 || !st.HasStartRead() {
		t.Errorf("%d watches are left, want one that waits for its own read", s.Watches())
	}
}

func TestDoubtFollowsAWatchThatMoves(t *testing.T) {
	s := NewSession()
	first := s.Open()
	createFrom(first, formerRevision, header(memberRevision))
	unanswered := first.TakeStartRead()
	second := s.Open()
	answerCreation(second, header(memberRevision))
	if !second.HasStartRead() {
		t.Fatal("the next stream makes no read")
	}
	s.OnStartRead(second.TakeStartRead(), header(memberRevision))
	s.OnStartRead(unanswered, header(memberRevision))
	if s.Undelivered() != 1 {
		t.Errorf("the client gets %d responses, want one end", s.Undelivered())
	}
}
