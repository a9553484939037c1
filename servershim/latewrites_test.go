package servershim

import (
	"context"
	"os"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestOnlyARefusedMemberListAsksForAUser(t *testing.T) {
	for err, want := range map[error]bool{rpctypes.ErrGRPCUserEmpty: true, rpctypes.ErrGRPCAuthFailed: true, context.DeadlineExceeded: false} {
		if remedy := listWarning(err).Remedy; strings.Contains(remedy, "--user") != want {
			t.Errorf("%v: %s", err, remedy)
		}
	}
}

func TestLateWritesAreBlamedAtOnceUnlessARestartExplainsThem(t *testing.T) {
	for _, c := range []struct {
		listErr, scanErr error
		certain          bool
	}{
		{scanErr: errNoPeers},
		{listErr: rpctypes.ErrGRPCStopped},
		{scanErr: os.ErrPermission, certain: true},
		{listErr: rpctypes.ErrGRPCUserEmpty, certain: true},
	} {
		if warning, certain := (peers{}).problem(c.listErr, c.scanErr); warning == nil || certain != c.certain {
			t.Errorf("%+v: got %v, certain: %t", c, warning, certain)
		}
	}
}
