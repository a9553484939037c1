package load

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// contendersPerStub gives a lock a holder and two waiters even where there are only two clients.
const contendersPerStub = 2

// lease keeps a lease, and records each renewal and each end of a keepalive stream.
func (s *stub) lease() {
	worker := habit.StubLease.Worker(s.number)
	record := func(what What, id clientv3.LeaseID, err error) {
		r := Record{Worker: worker, What: what, Value: fmt.Sprintf("%x", id)}
		if err != nil {
			r.Err = err.Error()
		}
		if s.app.stop.Err() == nil {
			s.app.out.add(r)
		}
	}
	s.eachLease(worker, func(id clientv3.LeaseID) {
		s.keepAlive(id, func(err error) { record(Renewed, id, err) })
		record(Lost, id, nil)
	})
}

// startContenders lets all stub clients of the application contend for one lock by each service.
func (s *stub) startContenders(workers *sync.WaitGroup) {
	for _, service := range lockServices {
		for i := range contendersPerStub {
			c := contender{
				app: s.app, service: service, acquired: func() {},
				worker: fmt.Sprint(service.name, " ", s.number*contendersPerStub+i), lock: s.app.Prefix + "stub/" + service.name,
			}
			workers.Go(func() { s.eachLease(c.worker, func(id clientv3.LeaseID) { s.contend(c, id) }) })
		}
	}
}

func (s *stub) contend(c contender, id clientv3.LeaseID) {
	leased, lost := context.WithCancel(s.app.stop)
	var contending sync.WaitGroup
	contending.Go(func() { c.contend(leased, s.conn, id) })
	s.keepAlive(id, func(error) {})
	lost()
	contending.Wait()
}

// eachLease grants a new lease whenever use has returned.
func (s *stub) eachLease(worker string, use func(clientv3.LeaseID)) {
	a := s.app
	for a.pause(a.stop, habitPace) {
		if id, err := s.grant(worker); err == nil {
			use(id)
		}
	}
}

func (s *stub) grant(worker string) (id clientv3.LeaseID, err error) {
	err = s.app.call(Record{Worker: worker, What: Granted}, func(ctx context.Context, r *Record) error {
		resp, err := pb.NewLeaseClient(s.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(s.app.Profile.TTL / time.Second)})
		if err == nil {
			id, r.Value = clientv3.LeaseID(resp.ID), fmt.Sprintf("%x", resp.ID)
		}
		return err
	})
	return id, err
}

// keepAlive returns when etcd says that the lease is gone, when it has not been renewed for its TTL, or when the
// application stops. It reports each renewal, and the error of each stream that ends before that.
func (s *stub) keepAlive(id clientv3.LeaseID, report func(error)) {
	ttl := s.app.Profile.TTL
	ctx, lost := context.WithCancel(s.app.stop)
	defer lost()
	expiry := time.AfterFunc(ttl, lost)
	defer expiry.Stop()
	for {
		err := s.renew(ctx, id, func() {
			expiry.Reset(ttl)
			report(nil)
		})
		if err == nil || ctx.Err() != nil {
			return
		}
		report(err)
		clock.Sleep(ctx, habitPace)
	}
}

// renew renews the lease until that fails, on one stream or on a new one each time. It returns nil if the lease is gone.
func (s *stub) renew(ctx context.Context, id clientv3.LeaseID, renewed func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request := &pb.LeaseKeepAliveRequest{ID: int64(id)}
	stream, resp, err := s.renewOnNewStream(ctx, request)
	for err == nil && resp.TTL > 0 {
		renewed()
		clock.Sleep(ctx, time.Duration(resp.TTL)*time.Second/3)
		if s.usage.SharesRenewals {
			_ = stream.Send(request) // If it fails, Recv has the reason.
			resp, err = stream.Recv()
		} else {
			stream, resp, err = s.renewOnNewStream(ctx, request)
		}
	}
	return err
}

// renewOnNewStream opens a keepalive stream and renews once. A client that does not share the stream reads it to its
// end, so that a connection of HTTP/1.1 can be used again.
func (s *stub) renewOnNewStream(ctx context.Context, request *pb.LeaseKeepAliveRequest) (stream pb.Lease_LeaseKeepAliveClient, resp *pb.LeaseKeepAliveResponse, err error) {
	err = s.conn.withLogin(ctx, func() (err error) {
		if stream, err = pb.NewLeaseClient(s.conn).LeaseKeepAlive(ctx); err != nil {
			return err
		}
		_ = stream.Send(request) // If this or the half-close fails, Recv has the reason.
		if !s.usage.SharesRenewals {
			_ = stream.CloseSend()
		}
		resp, err = stream.Recv()
		return err
	})
	if err == nil && !s.usage.SharesRenewals {
		if _, end := stream.Recv(); end != io.EOF {
			err = end
		}
	}
	return stream, resp, err
}
