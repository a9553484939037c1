package load

import (
	"errors"
	"fmt"
	"io"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// openAtTarget returns a client that uses [Profile.Target], even if it has only one connection.
func (a *app) openAtTarget() (*clientv3.Client, error) {
	oneConnection := a.Client == Official && (a.Shared != "" || a.Gateway != "") && !a.GRPC
	if a.Profile.Target == 0 || !oneConnection {
		return a.open()
	}
	return atMember(a.Profile.Target, func() (*clientv3.Client, uint64, error) {
		cli, err := a.open()
		if err != nil {
			return nil, 0, err
		}
		resp, err := cli.Get(a.stop, QuietKey)
		if err != nil {
			return nil, 0, errors.Join(err, cli.Close())
		}
		return cli, resp.Header.MemberId, nil
	})
}

// atMember opens clients or streams until one is at the wanted member. The others stay open until
// then, so that a balancer that counts them moves on.
func atMember[C io.Closer](want uint64, open func() (opened C, member uint64, err error)) (none C, err error) {
	const attempts = 100
	for range attempts {
		opened, member, err := open()
		if err != nil || member == want {
			return opened, err
		}
		defer opened.Close()
		time.Sleep(pace / 2)
	}
	return none, fmt.Errorf("none of %d attempts reached member %x", attempts, want)
}
