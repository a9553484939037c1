package watch

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/picker/internal/route"
)

// fakeCaller is the client of a proxy, with at most one user.
type fakeCaller struct {
	route.UnknownCaller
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
		{"another clientv3", ofClientv3, false, maxStayForToken},
		{"another client that has logged in here", ofRawClient, true, maxEjectedStay},
	} {
		withOneWatchOf(t, fakeCaller{canLogIn: tt.canLogIn}, tt.md, func(f fixture) {
			began := time.Now()
			f.advise(route.Ejected)
			(<-f.opened).answer(rpctypes.ErrGRPCInvalidAuthToken)
			err := f.awaitEnd()
			if took := time.Since(began); !errors.Is(err, errResumeInClient) || took < tt.want || took > tt.want+4*time.Second {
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
			f.Fatalf("it is tried again with the token %q", route.TokenOf((<-f.opened).ctx))
		}
		if r := f.receive(); !r.Created || !r.Canceled {
			f.Errorf("got %v, want the refusal", r)
		}
	})
}

func TestReplacementHasTheLastWordOnANewWatch(t *testing.T) {
	withOneWatchOf(t, fakeCaller{}, ofRawClient, func(f fixture) {
		f.advise(route.Hedge)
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
		_ = f.stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}})
		_ = f.stream.CloseSend()
		if r, err := f.receive(), f.awaitEnd(); !r.Canceled || err != io.EOF {
			f.Errorf("got %v and %v, want the cancellation and EOF", r, err)
		}
	})
}
