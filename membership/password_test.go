package membership

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// changingPassword is "old" until etcd has rejected that.
type changingPassword struct{ rejections atomic.Int32 }

func (p *changingPassword) Rejected() { p.rejections.Add(1) }

func (p *changingPassword) Password() string {
	if p.rejections.Load() == 0 {
		return "old"
	}
	return "secret"
}

func TestEachLoginAsksTheSourceForThePassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &changingPassword{}
		conn := NewLogin("app", "secret").WithPasswordSource(source).Conn(&authServer{})
		if _, err := List(t.Context(), conn); !errors.Is(err, rpctypes.ErrGRPCAuthFailed) {
			t.Errorf("got %v, want etcd's error for a wrong password", err)
		}
		time.Sleep(maxLoginInterval / 2)
		if _, err := List(t.Context(), conn); err == nil {
			t.Error("a login has followed a wrong password without the pause")
		}
		time.Sleep(maxLoginInterval)
		if _, err := List(t.Context(), conn); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if got := source.rejections.Load(); got != 1 {
			t.Errorf("the source was told of %d rejections, want 1", got)
		}
	})
}

func TestAdoptedCredentialsReplaceTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		login := NewLogin("other", "").WithPasswordSource(&changingPassword{})
		login.Adopt("app", "secret", "")
		if _, err := List(t.Context(), login.Conn(&authServer{})); err != nil {
			t.Error(err)
		}
	})
}
