package watch

import (
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/prober"
)

// fakeCaller is the client of the gateway, with at most one user.
type fakeCaller struct {
	send.UnknownCaller
	newestToken string
	canLogIn    bool
}

func (c fakeCaller) NewestToken(string) string { return c.newestToken }
func (c fakeCaller) CanLogIn() bool            { return c.canLogIn }

var (
	ofRawClient = metadata.Pairs(rpctypes.TokenFieldNameGRPC, "old")
	ofClientv3  = metadata.Join(ofRawClient, metadata.Pairs(rpctypes.MetadataClientAPIVersionKey, "3.7"))
)

func (f fixture) requestAnotherWatch() {
	_ = f.stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("other")}}})
}

func (f fixture) cancelWatch() {
	_ = f.stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}})
}

// awaitEnd discards the responses, and returns the error of the stream.
func (f fixture) awaitEnd() (err error) {
	defer time.AfterFunc(time.Minute, f.stream.cancel).Stop()
	for err == nil {
		err = f.stream.RecvMsg(&pb.WatchResponse{})
	}
	return err
}

func TestStreamWithARefusedTokenEndsTheSoonerTheLikelierALoginIs(t *testing.T) {
	for _, tt := range []struct {
		name     string
		md       metadata.MD
		canLogIn bool
		want     time.Duration
	}{
		{"a clientv3 that has logged in here", ofClientv3, true, 0},
		{"another clientv3", ofClientv3, false, reopen.MediumStay},
		{"another client that has logged in here", ofRawClient, true, reopen.LongStay},
		{"a JSON client", metadata.Join(ofRawClient, metadata.Pairs("grpcgateway-accept", "*/*")), true, reopen.ShortStay},
	} {
		withOneWatchOf(t, fakeCaller{canLogIn: tt.canLogIn}, tt.md, func(f fixture) {
			began := time.Now()
			f.advise(inflight.Ejected)
			(<-f.opened).answer(rpctypes.ErrGRPCInvalidAuthToken)
			err := f.awaitEnd()
			if took := time.Since(began); !errors.Is(err, errExpiredToken) || took < tt.want || took > tt.want+4*time.Second {
				f.Errorf("%s: got %v after %v, want it to resume after %v", tt.name, err, took, tt.want)
			}
		})
	}
}

// etcd has never allowed this watch, and would refuse it to a direct client.
func TestNewWatchDoesNotGetANewerToken(t *testing.T) {
	withOneWatchOf(t, fakeCaller{newestToken: "new"}, ofRawClient, func(f fixture) {
		f.requestAnotherWatch()
		f.first.answer(rpctypes.ErrGRPCInvalidAuthToken)
		if time.Sleep(time.Second); len(f.opened) > 0 {
			f.Fatalf("it is tried again with the token %q", token.Of((<-f.opened).ctx))
		}
		if r := f.receive(); !r.Created || !r.Canceled {
			f.Errorf("got %v, want the refusal", r)
		}
	})
}

func TestReplacementHasTheLastWordOnANewWatch(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofRawClient, func(f fixture) {
		f.advise(inflight.Hedge)
		second := <-f.opened
		second.answer(nil)
		f.requestAnotherWatch()
		f.first.answer(rpctypes.ErrGRPCInvalidAuthToken)
		if synctest.Wait(); second.ctx.Err() != nil {
			f.Fatal("the replacement was dropped")
		}
		<-second.requests
		second.responses <- &pb.WatchResponse{Header: f.header(), Created: true, WatchId: 1}
		if r := f.receive(); !r.Created || r.Canceled {
			f.Errorf("got %v, want the creation", r)
		}
	})
}

func TestHalfClosedStreamEndsWithItsLastWatch(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofRawClient, func(f fixture) {
		_ = f.stream.CloseSend()
		f.first.sendEvent(12)
		f.expectEvent(12)
	})
	withOneWatchOf(t, fakeCaller{}, ofRawClient, func(f fixture) {
		f.cancelWatch()
		_ = f.stream.CloseSend()
		if r, err := f.receive(), f.awaitEnd(); !r.Canceled || err != io.EOF {
			f.Errorf("got %v and %v, want the cancellation and EOF", r, err)
		}
	})
}

type readyPicker struct{}

func (readyPicker) Pick(balancer.PickInfo) (balancer.PickResult, error) {
	return balancer.PickResult{}, nil
}

// breakFirstStream returns its replacement. From then on, the real rules assign streams to three healthy members.
func (f fixture) breakFirstStream() *fakeStream {
	topology := route.Topology{Snapshot: &prober.Snapshot{}}
	for range 3 {
		ready := balancer.State{ConnectivityState: connectivity.Ready, Picker: readyPicker{}}
		topology.Conns = append(topology.Conns, route.ConnState{Conn: &inflight.Conn{}, State: ready, Health: prober.Member{State: prober.Healthy}})
	}
	route.NewLoop(func(s balancer.State) { f.picker = s.Picker }, nil).Step(time.Now(), topology)
	close(f.first.responses)
	return <-f.opened
}

func TestAnotherMemberIsTriedOnlyIfThatCanSaveAWatch(t *testing.T) {
	for _, tt := range []struct {
		name             string
		refusal          error
		cancelled, tries bool
	}{
		{"an unknown token", rpctypes.ErrGRPCInvalidAuthToken, false, true},
		{"a token that is outdated everywhere", rpctypes.ErrGRPCAuthOldRevision, false, false},
		{"a watch that was cancelled meanwhile", rpctypes.ErrGRPCInvalidAuthToken, true, false},
	} {
		withOneWatchOf(t, fakeCaller{}, ofRawClient, func(f fixture) {
			second := f.breakFirstStream()
			if synctest.Wait(); tt.cancelled {
				f.cancelWatch()
			}
			second.answer(tt.refusal)
			if time.Sleep(time.Second); (len(f.opened) > 0) != tt.tries {
				f.Errorf("%s: %d more streams were opened, want some: %t", tt.name, len(f.opened), tt.tries)
			}
		})
	}
}

// The check of its history would be refused too, and that would end the stream.
func TestLaggingMemberThatRefusesTheTokenIsLeftForAnother(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofRawClient, func(f fixture) {
		f.readErrors <- rpctypes.ErrGRPCInvalidAuthToken
		refusal := &pb.WatchResponse{Header: f.header(), WatchId: -1, Created: true, Canceled: true, CancelReason: rpctypes.ErrGRPCInvalidAuthToken.Error()}
		refusal.Header.Revision--
		second := f.breakFirstStream()
		<-second.requests
		second.responses <- refusal
		if time.Sleep(time.Second); len(f.opened) != 1 || f.reads.Load() > 0 {
			f.Errorf("%d more streams were opened after %d reads, want one and none", len(f.opened), f.reads.Load())
		}
	})
}

// A login would not save the older watch, which lasts if its member returns.
func TestRefusedTokenOfANewWatchDoesNotShortenTheStayOfAnother(t *testing.T) {
	withOneWatchOf(t, fakeCaller{canLogIn: true}, ofClientv3, func(f fixture) {
		f.advise(inflight.Ejected)
		second := <-f.opened
		second.answer(rpctypes.ErrGRPCPermissionDenied)
		f.requestAnotherWatch()
		second.answer(rpctypes.ErrGRPCInvalidAuthToken)
		if time.Sleep(reopen.MediumStay); f.first.ctx.Err() != nil {
			f.Error("the stream has left its member")
		}
	})
}

// sharedCaller is a connection on which two users have logged in.
type sharedCaller struct {
	send.UnknownCaller
	owners map[string]string // By token.
	newest map[string]string // By user.
}

func (c sharedCaller) UserOf(token string) string     { return c.owners[token] }
func (c sharedCaller) NewestToken(user string) string { return c.newest[user] }

func TestWatchMovesOnlyWithANewerTokenOfItsOwnUser(t *testing.T) {
	caller := sharedCaller{
		owners: map[string]string{"ann1": "ann", "ann2": "ann", "bob1": "bob", "bob2": "bob"},
		newest: map[string]string{"ann": "ann2", "bob": "bob2"},
	}
	for own, want := range map[string][]string{"ann1": {"ann2"}, "bob1": {"bob2"}, "bob2": nil, "of no login": nil} {
		withOneWatchOf(t, caller, metadata.Pairs(rpctypes.TokenFieldNameGRPC, own), func(f fixture) {
			close(f.first.responses)
			(<-f.opened).answer(rpctypes.ErrGRPCAuthOldRevision)
			var tried []string
			for time.Sleep(time.Second); len(f.opened) > 0; {
				tried = append(tried, token.Of((<-f.opened).ctx))
			}
			if !slices.Equal(tried, want) {
				f.Errorf("after the token %q was refused, it has tried %q, want %q", own, tried, want)
			}
		})
	}
}

// The client would get a response without events, which it has not asked for.
func TestShutdownTellsNothingToAClientThatCanResumeByItself(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofClientv3, func(f fixture) {
		f.stream.client.(*gatewayClient).endAtShutdown()
		time.Sleep(2 * lastProgressWait)
		f.first.sendEvent(12)
		if f.expectEvent(12); f.reads.Load() != 1 {
			f.Errorf("%d reads, want one that looks for a compaction", f.reads.Load())
		}
	})
}

func TestShutdownWaitsForADistantMemberButNotForASilentOne(t *testing.T) {
	for readTime, handsOver := range map[time.Duration]bool{600 * time.Millisecond: false, time.Minute: true} {
		withOneWatchOf(t, fakeCaller{}, ofClientv3, func(f fixture) {
			f.readTime = readTime
			began := time.Now()
			f.stream.client.(*gatewayClient).endAtShutdown()
			took := time.Since(began)
			if err := f.awaitEnd(); errors.Is(err, errGatewayStops) != handsOver || took > maxShutdownWait {
				f.Errorf("a read takes %v: got %v after %v, want a handover: %t", readTime, err, took, handsOver)
			}
		})
	}
}

func TestShutdownTellsTheClientWhereToResumeAfterACompaction(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofClientv3, func(f fixture) {
		f.requestAnotherWatch()
		<-f.first.requests
		f.first.responses <- &pb.WatchResponse{Header: f.header(), Created: true, WatchId: 1}
		quiet := f.receive().WatchId
		f.trustProgress()
		f.readErrors <- rpctypes.ErrGRPCCompacted
		go f.stream.client.(*gatewayClient).endAtShutdown()
		time.Sleep(lastProgressWait / 2) // The stream still takes responses, among which can be a progress reply.
		f.first.sendEvent(12)
		f.expectEvent(12)
		defer time.AfterFunc(lastProgressWait, f.stream.cancel).Stop()
		if r, err := f.receive(), f.awaitEnd(); r.WatchId != quiet || r.Header.Revision != 10 || !errors.Is(err, errGatewayStops) {
			f.Errorf("got %v and %v, want the revision of the quiet watch and the end of the stream", r, err)
		}
	})
}

// trustProgress shows the stream that its member has reliable progress replies, so that it requests them.
func (f fixture) trustProgress() {
	f.stream.update(func() { f.stream.Current.state.OnReliableVersion() })
	<-f.first.requests // This is the probe for a grpc-proxy.
	header := f.header()
	header.MemberId = 1
	f.first.responses <- &pb.WatchResponse{Header: header, WatchId: -1, Created: true, Canceled: true}
	synctest.Wait()
}

func TestShutdownWaitsForAProgressReplyOnlyUntilItArrives(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofClientv3, func(f fixture) {
		const replyTime = lastProgressWait / 3
		f.trustProgress()
		f.readErrors <- rpctypes.ErrGRPCCompacted
		reply := &pb.WatchResponse{Header: f.header(), WatchId: -1}
		reply.Header.Revision = 20
		time.AfterFunc(replyTime, func() { f.first.responses <- reply })
		began := time.Now()
		f.stream.client.(*gatewayClient).endAtShutdown()
		if took, r := time.Since(began), f.receive(); r.Header.Revision != 20 || took > replyTime+lastProgressPoll {
			f.Errorf("got %v after %v, want the revision of the reply as soon as that has arrived", r, took)
		}
	})
}

func TestShutdownWaitsForNoProgressReplyOfAnOldMember(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofClientv3, func(f fixture) {
		f.readErrors <- rpctypes.ErrGRPCCompacted
		began := time.Now()
		f.stream.client.(*gatewayClient).endAtShutdown()
		if took, err := time.Since(began), f.awaitEnd(); !errors.Is(err, errGatewayStops) || took > lastProgressPoll {
			f.Errorf("got %v after %v, want the end of the stream at once", err, took)
		}
	})
}

func TestShutdownReadsNothingForAStreamThatHasEnded(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofClientv3, func(f fixture) {
		f.stream.cancel()
		synctest.Wait()
		if f.stream.client.(*gatewayClient).endAtShutdown(); f.reads.Load() > 0 {
			f.Errorf("%d reads, want none", f.reads.Load())
		}
	})
}

func TestRefusedWatchThatHasAdvancedIsToldWhereToResume(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofClientv3, func(f fixture) {
		progress := &pb.WatchResponse{Header: f.header()}
		progress.Header.Revision = 20
		f.first.responses <- progress
		f.receive()
		close(f.first.responses)
		second := <-f.opened
		<-second.requests
		second.responses <- &pb.WatchResponse{Header: progress.Header, WatchId: -1, Created: true, Canceled: true, CancelReason: rpctypes.ErrGRPCAuthOldRevision.Error()}
		if r, err := f.receive(), f.awaitEnd(); r.Canceled || r.Header.Revision != 20 || !errors.Is(err, errExpiredToken) {
			f.Errorf("got %v and %v, want revision 20 and the end of the stream", r, err)
		}
	})
}

func TestHalfClosedStreamThatCannotMoveEndsWithAnError(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofRawClient, func(f fixture) {
		_ = f.stream.CloseSend()
		close(f.first.responses)
		(<-f.opened).answer(rpctypes.ErrGRPCAuthOldRevision)
		if err := f.awaitEnd(); !errors.Is(err, errExpiredToken) {
			f.Errorf("got %v, want the client to resume", err)
		}
	})
}

func TestSmallResponsesAreJoinedOnlyForAClientThatHasFallenBehind(t *testing.T) {
	for burst, maxResponses := range map[int64]int{8: 8, 100: 15} {
		withOneWatchOf(t, fakeCaller{}, ofRawClient, func(f fixture) {
			const first = 12
			go func() {
				for i := range burst {
					f.first.sendEvent(first + i)
				}
			}()
			synctest.Wait()
			responses := 0
			for next := int64(first); next < first+burst; responses++ {
				for _, e := range f.receive().Events {
					if e.Kv.ModRevision != next {
						f.Fatalf("got revision %d, want %d", e.Kv.ModRevision, next)
					}
					next++
				}
			}
			if responses < 8 || responses > maxResponses {
				f.Errorf("%d revisions came in %d responses, want 8 to %d", burst, responses, maxResponses)
			}
		})
	}
}
