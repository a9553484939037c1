package lease

import (
	"testing"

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
