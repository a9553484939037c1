package recipe

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// The keys of the model. The owner makes the calls under test, and the rival has another lease.
const (
	lockName               = "lock"
	ownerLease, rivalLease = 1, 2
	ownerKey, rivalKey     = "lock/1", "lock/2"
)

// store is a model of etcd with those two keys. It is a value, so a copy is independent.
type store struct {
	revision     int64
	owner, rival entry
}

// entry is zero for a key that does not exist.
type entry struct {
	created, modified int64
	value             string
}

func (e entry) exists() bool { return e.created != 0 }

func (e entry) isAheadOf(other entry) bool {
	return e.exists() && (!other.exists() || e.created < other.created)
}

func (s *store) entry(key []byte) *entry {
	switch string(key) {
	case ownerKey:
		return &s.owner
	case rivalKey:
		return &s.rival
	}
	panic("the model has no key " + string(key))
}

func (s *store) put(r *pb.PutRequest) {
	e := s.entry(r.Key)
	s.revision++
	e.created, e.modified = cmp.Or(e.created, s.revision), s.revision
	if !r.IgnoreValue {
		e.value = string(r.Value)
	}
}

func (s *store) delete(key []byte) {
	if e := s.entry(key); e.exists() {
		s.revision++
		*e = entry{}
	}
}

func (s *store) read(r *pb.RangeRequest) *pb.RangeResponse {
	response := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: s.revision}}
	for _, key := range []string{ownerKey, rivalKey} {
		e := s.entry([]byte(key))
		isInRange := key == string(r.Key) || key > string(r.Key) && key < string(r.RangeEnd)
		if e.exists() && isInRange && e.created <= cmp.Or(r.MaxCreateRevision, e.created) {
			response.Kvs = append(response.Kvs, &mvccpb.KeyValue{Key: []byte(key), CreateRevision: e.created, ModRevision: e.modified})
		}
	}
	if r.SortTarget == pb.RangeRequest_CREATE && r.SortOrder == pb.RangeRequest_DESCEND {
		slices.SortFunc(response.Kvs, func(a, b *mvccpb.KeyValue) int { return cmp.Compare(b.CreateRevision, a.CreateRevision) })
	}
	if r.Limit > 0 {
		response.Kvs = response.Kvs[:min(int(r.Limit), len(response.Kvs))]
	}
	return response
}

// txn knows only comparisons of the mod revision for equality.
func (s *store) txn(r *pb.TxnRequest) *pb.TxnResponse {
	fails := func(c *pb.Compare) bool { return s.entry(c.Key).modified != c.GetModRevision() }
	response := &pb.TxnResponse{Succeeded: !slices.ContainsFunc(r.Compare, fails)}
	operations := r.Failure
	if response.Succeeded {
		operations = r.Success
	}
	for _, operation := range operations {
		result := &pb.ResponseOp{}
		switch request := operation.Request.(type) {
		case *pb.RequestOp_RequestPut:
			s.put(request.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			s.delete(request.RequestDeleteRange.Key)
		case *pb.RequestOp_RequestRange:
			result.Response = &pb.ResponseOp_ResponseRange{ResponseRange: s.read(request.RequestRange)}
		}
		response.Responses = append(response.Responses, result)
	}
	response.Header = &pb.ResponseHeader{Revision: s.revision}
	return response
}

// answer has the store answer the next request of a machine, without any wait before it.
func (s *store) answer(m Machine) {
	switch step := m.Next().(type) {
	case Write:
		m.OnWrite(s.txn(step.Request))
	case Read:
		m.OnRead(s.read(step.Request))
	}
}
