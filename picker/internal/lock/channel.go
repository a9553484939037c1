package lock

import (
	"runtime"
	"slices"
	"sync"
	"time"
	"weak"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/recipe"
)

// maxHeldKeys bounds the memory for locks that end with their lease, and so never see an Unlock.
const maxHeldKeys = 4096

// channelState is what the calls of one channel remember.
type channelState struct {
	mu        sync.Mutex
	namespace namespaceFinding
	// held has the keys that Lock and Campaign have returned. With their revisions, Unlock and Resign need no read. So they
	// take one round trip as with etcd, and take effect even if the caller does not wait for the response.
	held map[string]recipe.Revisions
	// acquiring has the Lock and Campaign calls that are under way for each key, including those that outlast their callers.
	acquiring map[string][]*call
}

// namespaceFinding is the result of [namespaceProbe]. Its time is zero before the first.
type namespaceFinding struct {
	exists bool
	at     time.Time
}

// states has a *channelState for each weak pointer to a channel. An interceptor gets nothing else that is per channel.
var states sync.Map

func stateOf(channel *grpc.ClientConn) *channelState {
	key := weak.Make(channel)
	state, isKnown := states.LoadOrStore(key, &channelState{})
	if !isKnown {
		runtime.AddCleanup(channel, func(key weak.Pointer[grpc.ClientConn]) { states.Delete(key) }, key)
	}
	return state.(*channelState)
}

func (s *channelState) namespaceFinding() namespaceFinding {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.namespace
}

func (s *channelState) noteNamespace(exists bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.namespace = namespaceFinding{exists: exists, at: time.Now()}
}

func (s *channelState) noteHeld(key string, revisions recipe.Revisions) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil || len(s.held) >= maxHeldKeys {
		s.held = make(map[string]recipe.Revisions)
	}
	s.held[key] = revisions
}

// beginAcquiring lets a call learn of the releases of its key, until [channelState.endAcquiring].
func (s *channelState) beginAcquiring(key string, c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.acquiring == nil {
		s.acquiring = make(map[string][]*call)
	}
	s.acquiring[key] = append(s.acquiring[key], c)
}

func (s *channelState) endAcquiring(key string, c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acquiring[key] = slices.DeleteFunc(s.acquiring[key], func(other *call) bool { return other == c })
	if len(s.acquiring[key]) == 0 {
		delete(s.acquiring, key)
	}
}

// beginRelease forgets a key and returns its revisions, which are zero if it was not remembered. It also tells the calls that
// are acquiring the key. That cannot wait for the response to the release, which the response to a later write can overtake.
func (s *channelState) beginRelease(key string) recipe.Revisions {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.acquiring[key] {
		c.hasMetRelease.Store(true)
	}
	revisions := s.held[key]
	delete(s.held, key)
	return revisions
}
