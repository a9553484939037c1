package load

import (
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// ask records what the client says about the members and about its own protection.
func (a *app) ask(cli *clientv3.Client) {
	worker := habit.Asker.Worker(0)
	for clock.Sleep(a.stop, a.Habits.Health.Every) {
		began := time.Now()
		for _, m := range client.Health(cli) {
			a.out.add(Record{Worker: worker, What: habit.Reported, Begin: began, Key: m.Endpoint, Member: uint64(m.ID), Value: string(m.State)})
		}
		for _, w := range client.Warnings(cli) {
			a.out.add(Record{Worker: worker, What: habit.Warned, Begin: began, Key: string(w.Cause), Value: w.Detail})
		}
	}
}
