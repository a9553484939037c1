package dial

import "time"

// minBulk is how many bytes have to arrive between two samples to count as part of a large response. Even on the slowest
// link such a response comes in full TCP segments, which have at least 536 bytes. The response to a ping, a probe or a
// renewal has a tenth of that.
const minBulk = 512

// bulkMeter tells a large response that is arriving from the trickle of small ones that need no quorum.
type bulkMeter struct {
	received uint64    // How many bytes had arrived at the previous sample.
	lastBulk time.Time // When the last byte arrived of the latest sample that had minBulk.
}

// SampleBulk returns when the socket last received a part of a large response. It compares with its previous call, so a
// trickle can count after a long pause. The policy calls it several times a second while a unary call is late.
func (s *Socket) SampleBulk() time.Time {
	received, at := s.received()
	s.mu.Lock()
	defer s.mu.Unlock()
	if received >= s.bulk.received+minBulk {
		s.bulk.lastBulk = at
	}
	s.bulk.received = received
	return s.bulk.lastBulk
}
