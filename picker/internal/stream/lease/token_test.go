package lease

import (
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// At an RTT above 500 ms, a hedge is open before any rejection arrives. It has the same token.
func TestHedgeDoesNotDelayTheLoginAfterARejection(t *testing.T) {
	rejections := []error{rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCAuthOldRevision, rpctypes.ErrGRPCUserEmpty}
	for name, openedBy := range map[string]caller{"library": keepAliveLoop, "gateway": gateway} {
		for _, rejection := range rejections {
			t.Run(name+"/"+rpctypes.ErrorDesc(rejection), func(t *testing.T) {
				withStream(t, openedBy, func(f *fixture) {
					f.renewAtFirstMember()
					f.startRace(1)
					f.first.fail(rejection)
					f.expectOpen()
					f.expectEnd(rejection)
				})
			})
		}
	}
}

func TestExpiredTokenIsOfferedToNoOtherMember(t *testing.T) {
	for _, openedBy := range []caller{keepAliveLoop, gateway} {
		withStream(t, openedBy, func(f *fixture) {
			f.renewAtFirstMember()
			f.renew(1)
			f.first.fail(rpctypes.ErrGRPCInvalidAuthToken)
			f.expectOpen()
			f.expectEnd(rpctypes.ErrGRPCInvalidAuthToken)
		})
	}
}

// The member of the hedge may have restarted, and forgotten a token that is still valid.
func TestRejectedHedgeLeavesAWorkingStreamAlone(t *testing.T) {
	for _, openedBy := range []caller{keepAliveLoop, gateway} {
		withStream(t, openedBy, func(f *fixture) {
			f.renewAtFirstMember()
			rejected := f.startRace(1)
			rejected.fail(rpctypes.ErrGRPCInvalidAuthToken)
			if next := f.expectNewStreamAfter(minHedgeDelay); next.member != f.memberBesides(f.first.member, rejected.member) {
				f.Error("the next hedge has not gone to the third member")
			}
			f.first.answer(1)
			f.expectAnswers(1)
		})
	}
}

func TestGatewayLooksForAMemberThatKnowsTheTokenAfterAMove(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.renewAtFirstMember()
		f.setHealth(unhealthy, f.first.member)
		f.renew(1)
		f.newest().fail(rpctypes.ErrGRPCInvalidAuthToken)
		f.newest().answer(1)
		f.expectAnswers(1)
	})
}

func TestOnlyADistantKeepAliveLoopLogsInDuringItsPause(t *testing.T) {
	for name, tt := range map[string]struct {
		openedBy caller
		rtt      time.Duration
		logins   int32
	}{
		"a distant KeepAlive":     {keepAliveLoop, 600 * time.Millisecond, 1},
		"a near KeepAlive":        {keepAliveLoop, 400 * time.Millisecond, 0},
		"a stub, with no pause":   {officialClient, 600 * time.Millisecond, 0},
		"a client of the gateway": {gateway, 600 * time.Millisecond, 0},
	} {
		withStream(t, tt.openedBy, func(f *fixture) {
			f.renewAtFirstMember()
			f.renew(1)
			f.sleep(tt.rtt)
			f.first.fail(rpctypes.ErrGRPCInvalidAuthToken)
			f.expectEnd(rpctypes.ErrGRPCInvalidAuthToken)
			if got := f.channel.logins.Load(); got != tt.logins {
				f.Errorf("%s: %d logins have begun, want %d", name, got, tt.logins)
			}
		})
	}
}
