package load

import (
	"context"
	"fmt"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// stub is a client as other languages write them, with the habits of [habit.Stubs]. It has no retry below the
// application, except after a new login.
type stub struct {
	app    *app
	number int
	usage  wire.Usage
	conn   *stubConn
}

func (s *stub) connect(address string) (err error) {
	a := s.app
	s.usage = a.Habits.Stubs.Wire.Usage
	if s.conn, err = newStubConn(a, address); err != nil {
		return err
	}
	a.companions.all = append(a.companions.all, s.conn)
	if a.Auth {
		if err := a.do(s.conn.logIn); err != nil {
			return err
		}
	}
	return a.firstCall(s.kv())
}

// start returns when the client's watch has been created or refused.
func (s *stub) start(workers *sync.WaitGroup) {
	habits := s.app.Habits
	unanswered, answered := context.WithCancel(s.app.stop)
	defer answered()
	s.app.lasting.Go(func() { s.watch(answered) })
	<-unanswered.Done()
	workers.Go(func() { s.repeat(habit.StubGet, Get) })
	workers.Go(func() { s.repeat(habit.StubPut, Put) })
	workers.Go(s.lease)
	if habits.Stubs.ReadBack {
		workers.Go(s.readBack)
	}
	if habits.Stubs.Hasty {
		workers.Go(s.hurry)
	}
	if habits.Stubs.Abandoned > 0 && s.number == 0 {
		s.abandonWatches()
	}
	if habits.LockRPCs {
		s.startContenders(workers)
	}
}

func (s *stub) key(name string) string { return fmt.Sprint(s.app.Prefix, "stub/", s.number, "/", name) }

// kv only builds the requests. It has none of clientv3's retries, which belong to the connection.
func (s *stub) kv() clientv3.KV { return clientv3.NewKVFromKVClient(pb.NewKVClient(s.conn), nil) }

// repeat reads or writes the client's key.
func (s *stub) repeat(kind habit.Kind, what What) {
	a, kv := s.app, s.kv()
	for n := 0; a.pause(a.stop, habitPace); n++ {
		r := Record{Worker: kind.Worker(s.number), What: what, Key: s.key("value")}
		if what == Put {
			r.Value = fmt.Sprint("stub ", n)
		}
		a.call(r, func(ctx context.Context, r *Record) error { return getOrPut(ctx, kv, r) })
	}
}
