package lease

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/prober"
)

var errBroken = status.Error(codes.Unavailable, "the connection broke")

func TestUnansweredRenewalGetsAReplacementAfter500ms(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.renew(1)
		f.expectNoNewStreamFor(300 * time.Millisecond)
		f.renew(2) // A later renewal does not restart the wait.
		replacement := f.expectNewStreamAfter(200 * time.Millisecond)
		f.expectOpen(f.first, replacement)
	})
}

func TestAnswersInTimeCauseNoReplacement(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.renew(1, 2, 3)
		for _, lease := range []int64{1, 2, 3} {
			f.expectNoNewStreamFor(499 * time.Millisecond)
			f.first.answer(lease)
		}
		f.expectNoNewStreamFor(time.Minute)
		f.expectAnswers(1, 2, 3)
	})
}

func TestReplacementGoesToAnotherMember(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		for range 2 { // With a stream on every member, the load speaks for none of them.
			if _, err := f.open(f.Context(), officialClient); err != nil {
				f.Fatal(err)
			}
		}
		for range 50 { // Ties between members are broken at random.
			if f.startRace(1).member == f.first.member {
				f.Fatal("the replacement is on the member that does not answer")
			}
			f.first.answer(1)
		}
	})
}

func TestReplacementWaitsUntilAMemberPassesItsChecks(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.setHealth(suspect, f.members...)
		f.renew(1)
		f.expectNoNewStreamFor(10 * time.Second)
		f.setHealth(healthy, f.members...)
		replacement := f.newest()
		f.expectSent(replacement, 1)
		if replacement == f.first {
			f.Fatal("there is no replacement although the members are healthy")
		}
		f.expectNewStreamAfter(500 * time.Millisecond) // The wait has not added to the backoff.
	})
}

func TestBothStreamsAreSentTheUnansweredRenewals(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.renew(1)
		f.first.answer(1)
		replacement := f.startRace(2, 3)
		f.renew(4)
		f.expectSent(f.first, 1, 2, 3, 4)
		f.expectSent(replacement, 2, 3, 4)
	})
}

func TestReplacementStaysIfItAnswersFirst(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		replacement := f.startRace(1, 2)
		replacement.answer(1)
		f.expectOpen(replacement)
		f.renew(3)
		replacement.answer(2, 3)
		f.expectSent(replacement, 1, 2, 3)
		f.expectAnswers(1, 2, 3)
	})
}

func TestOldStreamStaysIfItAnswersFirst(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.startRace(1, 2)
		f.first.answer(1)
		f.expectOpen(f.first)
		f.first.answer(2)
		f.expectAnswers(1, 2)
	})
}

func TestRenewalThatBothStreamsAnswerIsAnsweredOnce(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		for range 50 { // The scheduler decides which answer is first.
			replacement := f.startRace(1)
			for _, s := range f.opened() {
				if s != replacement && s.ctx.Err() == nil {
					s.answers <- &pb.LeaseKeepAliveResponse{ID: 1, TTL: fakeTTL}
				}
			}
			replacement.answer(1)
			f.expectAnswers(1)
		}
		f.cancel()
		f.expectEnd(status.FromContextError(context.Canceled).Err())
	})
}

func TestReplacementWinsAtOnceOnAnEjectedOrDrainingMember(t *testing.T) {
	for name, health := range map[string]prober.Member{"ejected": unhealthy, "draining": draining} {
		t.Run(name, func(t *testing.T) {
			withStream(t, officialClient, func(f *fixture) {
				f.renew(1)
				f.setHealth(health, f.first.member)
				replacement := f.newest()
				if replacement.member == f.first.member {
					f.Fatal("the stream is still on its member")
				}
				f.expectOpen(replacement)
				f.expectSent(replacement, 1)
				replacement.answer(1)
				f.expectAnswers(1)
			})
		})
	}
}

func TestStreamStaysOnASuspectMember(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.setHealth(suspect, f.first.member)
		f.expectNoNewStreamFor(time.Minute)
		f.expectOpen(f.first)
	})
}

func TestStreamStaysOnAnEjectedMemberUntilItsReplacementIsOpen(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.channel.refuse(errBroken)
		f.setHealth(unhealthy, f.first.member)
		f.renew(1)
		f.first.answer(1)
		f.expectAnswers(1)
		f.expectOpen(f.first)
		if attempts := f.channel.refusedStreams(); attempts != 1 {
			f.Errorf("%d attempts to open a replacement, want one: the answer must not start it anew", attempts)
		}
		f.channel.refuse(nil)
		f.expectOpen(f.expectNewStreamAfter(failurePause))
	})
}

func TestReplacementOnAnEjectedMemberIsDropped(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.setHealth(unhealthy, f.startRace(1).member)
		f.expectOpen(f.first)
	})
}

func TestReplacementsBackOffUntilThereIsAnAnswer(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.startRace(1)
		for _, delay := range []time.Duration{500 * time.Millisecond, time.Second, 2 * time.Second, 4 * time.Second, 4 * time.Second} {
			f.expectOpen(f.first, f.expectNewStreamAfter(delay))
		}
		f.first.answer(1)
		f.startRace(2)
	})
}

func TestReplacementThatCannotBeOpenedIsNotRetriedInATightLoop(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.channel.refuse(errBroken)
		f.setHealth(unhealthy, f.first.member)
		f.sleep(950 * time.Millisecond)
		if attempts := f.channel.refusedStreams(); attempts != 10 {
			f.Errorf("%d attempts in a second, want 10", attempts)
		}
	})
}

func TestEitherStreamOfARaceMayBreak(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.startRace(1).fail(errBroken)
		f.expectOpen(f.first)
		replacement := f.expectNewStreamAfter(500 * time.Millisecond)
		f.first.fail(errBroken)
		f.expectOpen(replacement)
		replacement.answer(1)
		f.expectAnswers(1)
	})
}

func TestBrokenStreamIsLeftToTheOfficialClientAfterEachMemberWasTried(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.renew(1, 2)
		f.first.answer(1)
		tried := map[*fakeMember]bool{}
		for range f.members {
			tried[f.newest().member] = true
			f.newest().fail(errBroken)
		}
		if len(tried) != len(f.members) {
			f.Errorf("%d members were tried, want all three", len(tried))
		}
		f.expectSent(f.newest(), 2)
		f.expectNoNewStreamFor(time.Minute)
		f.expectAnswers(1)
		f.expectEnd(errBroken)
		if err := f.stream.SendMsg(&pb.LeaseKeepAliveRequest{}); !errors.Is(err, io.EOF) {
			f.Errorf("a renewal after the end returned %v, want io.EOF as from gRPC", err)
		}
	})
}

// KeepAliveOnce tries again at once by itself.
func TestBrokenNewStreamIsLeftToTheOfficialClient(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		f.renew(1)
		f.first.fail(errBroken)
		f.expectEnd(errBroken)
	})
}

func TestBrokenStreamIsReopenedForTheGateway(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.renew(1)
		f.first.fail(errBroken)
		f.renew(2)
		reopened := f.expectNewStreamAfter(100 * time.Millisecond)
		f.expectOpen(reopened)
		f.expectSent(reopened, 1, 2)
		reopened.answer(1, 2)
		f.expectAnswers(1, 2)
	})
}

func TestBrokenStreamIsReopenedWhileNoMemberPassesItsChecks(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.setHealth(suspect, f.members...)
		f.first.fail(errBroken)
		f.expectOpen(f.expectNewStreamAfter(failurePause))
	})
}

// The policy lists the streams before it advises them, so one can break in between.
func TestLateAdviceDoesNotKeepABrokenStream(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		broken := f.stream.(*stream).Current
		f.channel.refuse(errBroken)
		f.first.fail(errBroken)
		broken.Advise(inflight.Stay)
		f.sleep(2 * failurePause) // The first attempt to reopen it has failed, and paused before and after that.
		f.channel.refuse(nil)
		f.expectOpen(f.expectNewStreamAfter(failurePause))
	})
}

func TestFailureToOpenTheFirstStreamIsReturned(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.channel.refuse(errBroken)
		if _, err := f.open(f.Context(), gateway); !errors.Is(err, errBroken) {
			f.Errorf("got %v, want %v", err, errBroken)
		}
	})
}

func TestRefusalEndsTheGatewaysStream(t *testing.T) {
	for _, refusal := range []error{rpctypes.ErrGRPCNoLeader, rpctypes.ErrGRPCAuthOldRevision} {
		withStream(t, gateway, func(f *fixture) {
			f.renew(1)
			f.first.answer(1)
			f.expectAnswers(1)
			f.first.fail(refusal)
			f.expectEnd(refusal)
		})
	}
}

func TestRefusedNewStreamTriesEachMemberOnce(t *testing.T) {
	for _, refusal := range []error{rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCNoLeader} {
		withStream(t, gateway, func(f *fixture) {
			refusers := map[*fakeMember]bool{}
			for i := range 3 {
				f.sleep(time.Second)
				refusers[f.channel.streams[i].member] = true
				f.channel.streams[i].fail(refusal)
			}
			if f.expectEnd(refusal); len(refusers) != 3 {
				f.Errorf("%v: %d members were tried, want all three", refusal, len(refusers))
			}
		})
	}
}

func TestRenewalThatIsRefusedAsNotPrimaryTriesEachMemberOnce(t *testing.T) {
	for _, openedBy := range []caller{officialClient, gateway} {
		withStream(t, openedBy, func(f *fixture) {
			notPrimary := status.Error(codes.Unknown, "not a primary lessor")
			refusers := map[*fakeMember]bool{}
			f.renew(1)
			for range f.members {
				refusers[f.newest().member] = true
				f.expectSent(f.newest(), 1)
				f.newest().fail(notPrimary)
			}
			if f.expectEnd(notPrimary); len(refusers) != len(f.members) {
				f.Errorf("%d members were tried, want all three", len(refusers))
			}
		})
	}
}

func TestOnlyAMemberInTheLatestTermCanCallALeaseGone(t *testing.T) {
	for _, openedBy := range []caller{officialClient, keepAliveLoop, gateway} {
		withStream(t, openedBy, func(f *fixture) {
			f.elect(f.first.member)
			f.renew(1, 2)
			leader := f.memberBesides(f.first.member)
			f.elect(leader)
			f.first.deny(1, f.term-1)
			next := f.newest()
			if f.expectOpen(next); next.member != leader {
				f.Fatal("the stream has not moved to the new leader")
			}
			f.expectSent(next, 1, 2)
			next.answer(1)
			next.deny(2, f.term)
			for _, want := range []int64{fakeTTL, 0} {
				if r := (&pb.LeaseKeepAliveResponse{}); f.stream.RecvMsg(r) != nil || r.TTL != want {
					f.Errorf("the caller got %v, want a TTL of %d", r, want)
				}
			}
		})
	}
}

func TestLeaseIsGoneAfterASecondIfOnlyAnUnusableMemberShowsALaterTerm(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		other := f.memberBesides(f.first.member)
		f.setHealth(unhealthy, other, f.memberBesides(f.first.member, other))
		f.renew(1)
		_, placed := f.stream.(*stream).Current.stream.Attempt().LatestSend()
		deny := func() {
			placed.Policy.Newest().Observe(&other.conn, &pb.ResponseHeader{MemberId: 1, Revision: 1, RaftTerm: 3}, true)
			f.newest().deny(1, 2)
		}
		for range maxDoubt / failurePause {
			deny()
			f.expectOpen() // The replacement gets the room of the refused stream.
			f.expectSent(f.expectNewStreamAfter(failurePause), 1)
		}
		deny()
		f.expectAnswers(1)
	})
}

func TestLeaseIsGoneIfEveryMemberReportsAnOldTerm(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.elect(f.first.member)
		f.elect(f.memberBesides(f.first.member))
		f.renew(1)
		f.first.deny(1, f.term-1)
		f.newest().deny(1, f.term-1)
		f.expectAnswers(1)
		f.expectNoNewStreamFor(time.Minute)
	})
}

func TestCancellationEndsAStreamThatIsBeingReopened(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.channel.refuse(errBroken)
		f.first.fail(errBroken)
		f.sleep(time.Second)
		f.cancel()
		f.expectEnd(errBroken)
	})
}

func TestHalfCloseFollowsTheRenewalsOnEveryStream(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.renew(1)
		if err := f.stream.CloseSend(); err != nil {
			f.Fatal(err)
		}
		replacement := f.expectNewStreamAfter(500 * time.Millisecond)
		for _, s := range f.opened() {
			if f.expectSent(s, 1); !s.isHalfClosed() {
				f.Error("a member still waits for renewals")
			}
		}
		replacement.answer(1)
		replacement.fail(io.EOF)
		f.expectAnswers(1)
		f.expectEnd(io.EOF)
	})
}

func TestSenderWaitsWhileTheBacklogIsFull(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.renew(make([]int64, maxBacklog)...)
		sent := make(chan error, 1)
		go func() { sent <- f.stream.SendMsg(&pb.LeaseKeepAliveRequest{}) }()
		if f.first.answer(0); len(sent) > 0 {
			f.Fatal("the sender went on before the caller had read an answer")
		}
		f.expectAnswers(0)
		if synctest.Wait(); len(sent) == 0 || <-sent != nil {
			f.Fatal("the renewal was not sent although there is room")
		}
	})
}

func TestMessageOfAnotherTypeIsRejected(t *testing.T) {
	withStream(t, officialClient, func(f *fixture) {
		for _, err := range []error{f.stream.SendMsg(&pb.PutRequest{}), f.stream.RecvMsg(&pb.PutRequest{})} {
			if err == nil || !strings.Contains(err.Error(), "PutRequest") {
				f.Errorf("got %v, want an error that names the type", err)
			}
		}
	})
}

// A replacement has the same token, so only the caller can help, by logging in.
func TestOutdatedTokenEndsANewStreamDuringARace(t *testing.T) {
	for _, openedBy := range []caller{officialClient, gateway} {
		withStream(t, openedBy, func(f *fixture) {
			f.startRace(1)
			f.first.fail(rpctypes.ErrGRPCAuthOldRevision)
			f.expectEnd(rpctypes.ErrGRPCAuthOldRevision)
		})
	}
}

func TestReplacementTakesOverFromAStreamThatFailsDuringARace(t *testing.T) {
	for openedBy, err := range map[caller]error{officialClient: rpctypes.ErrGRPCPermissionDenied, gateway: rpctypes.ErrGRPCNoLeader} {
		withStream(t, openedBy, func(f *fixture) {
			replacement := f.startRace(1)
			f.first.fail(err)
			replacement.answer(1)
			f.expectAnswers(1)
		})
	}
}

func TestRefusedReplacementLeavesAWorkingStreamAlone(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.startRace(1).fail(rpctypes.ErrGRPCAuthOldRevision)
		f.first.answer(1)
		f.expectAnswers(1)
	})
}

// The new member accepts the stream and ends it later, and all further attempts are refused.
func TestMoveWaitsForALeaderOnlyOnce(t *testing.T) {
	const step = 700 * time.Millisecond
	for lifetime := step; lifetime < 5*time.Second; lifetime += step {
		withStream(t, gateway, func(f *fixture) {
			began := time.Now()
			f.first.fail(errBroken)
			for f.sleep(lifetime); time.Since(began) < 3*time.Second; f.sleep(step) {
				f.newest().fail(rpctypes.ErrGRPCNoLeader)
			}
			f.newest().fail(rpctypes.ErrGRPCNoLeader)
			f.expectEnd(rpctypes.ErrGRPCNoLeader)
		})
	}
}

func TestHedgeDoesNotProlongTheWaitForALeader(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.first.fail(errBroken)
		f.sleep(2400 * time.Millisecond)
		moved := f.newest()
		f.startRace(1).fail(rpctypes.ErrGRPCNoLeader)
		moved.fail(rpctypes.ErrGRPCNoLeader)
		f.sleep(300 * time.Millisecond) // The stream broke 3.2 s ago, and its retry has no hedge yet.
		f.newest().fail(rpctypes.ErrGRPCNoLeader)
		f.expectEnd(rpctypes.ErrGRPCNoLeader)
	})
}

func TestRefusalEndsAStreamThatIsBeingReopened(t *testing.T) {
	withStream(t, gateway, func(f *fixture) {
		f.first.fail(errBroken)
		for range 5 { // etcd would have ended an established stream between the last two.
			f.sleep(700 * time.Millisecond)
			f.newest().fail(rpctypes.ErrGRPCNoLeader)
		}
		f.expectEnd(rpctypes.ErrGRPCNoLeader)
	})
}
