package servershim

import (
	"context"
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
