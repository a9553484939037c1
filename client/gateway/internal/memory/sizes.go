package memory

import (
	"context"
	"sync"
	"time"
)

// Bursts usually ask for the same list, as when a fleet starts. Finding out the size of each by itself would have the members
// build all responses at once, only for most to be discarded. So equal lists share what the first of them finds.

const (
	// maxProbes is how many equal lists of an unknown size are sent at once. Further ones wait for the first answer.
	maxProbes = 8
	// maxProbeWait ends that wait. The first lists may hang for a reason that the others do not share, such as their token.
	maxProbeWait = time.Second
	// sizeLifetime is how long a size is believed, and maxSizes is how many are kept.
	sizeLifetime, maxSizes = time.Minute, 4096
)

// ListID is equal for equal requests.
type ListID uint64

// Sizes knows how large recent lists were. The zero value is ready for use, and is safe for concurrent use.
type Sizes struct {
	mu     sync.Mutex
	known  map[ListID]knownSize
	probes map[ListID]*probes
}

type knownSize struct {
	bytes int
	at    time.Time
}

// probes are the unanswered lists of one unknown size.
type probes struct {
	count    int
	answered chan struct{} // It is nil unless a further list waits.
}

// Expect returns the size of the latest equal list, or zero. [Sizes.Note] has to follow unless the context ends first.
func (s *Sizes) Expect(ctx context.Context, id ListID) (bytes int, err error) {
	bytes, answered := s.lookUp(id)
	if answered == nil {
		return bytes, nil
	}
	select {
	case <-answered:
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.known[id].bytes, nil
	case <-time.After(maxProbeWait):
		return 0, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// lookUp returns a channel if the list has to wait for the answer to another.
func (s *Sizes) lookUp(id ListID) (bytes int, answered <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if size, isKnown := s.known[id]; isKnown && time.Since(size.at) < sizeLifetime {
		return size.bytes, nil
	}
	if s.probes == nil {
		s.probes = make(map[ListID]*probes)
	}
	p := s.probes[id]
	if p == nil {
		p = &probes{}
		s.probes[id] = p
	}
	p.count++
	if p.count <= maxProbes {
		return 0, nil
	}
	if p.answered == nil {
		p.answered = make(chan struct{})
	}
	return 0, p.answered
}

// Note takes the size of a list. A small one is kept only if it has come in a burst. The size is zero after a failure, and the
// lists that wait then each find out their own.
func (s *Sizes) Note(id ListID, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, isKept := s.known[id]
	if p := s.probes[id]; p != nil && p.answered != nil {
		isKept = true
		close(p.answered)
	}
	delete(s.probes, id)
	if bytes == 0 || !isKept && bytes <= SmallResponse {
		return
	}
	if s.known == nil || len(s.known) >= maxSizes {
		s.known = make(map[ListID]knownSize)
	}
	s.known[id] = knownSize{bytes: bytes, at: time.Now()}
}
