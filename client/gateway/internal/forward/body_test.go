package forward

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

func TestOnlyALargeBodyIsRefusedWhileOthersAreHeld(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		r := httptest.NewRequestWithContext(newHTTPConnection(s.T, s.server), http.MethodPost, "/", nil)
		load := func(size int) (func(), error) {
			_, release, err := s.server.LoadBody(r, strings.NewReader(strings.Repeat("x", size)))
			return release, err
		}
		release, _ := load(testBudget)
		_, largeErr := load(memory.SmallRequest)
		if _, smallErr := load(100); largeErr != memory.ErrTooManyRequests || smallErr != nil {
			s.Errorf("a large body got %v, and a small one %v", largeErr, smallErr)
		}
		release()
		if _, err := load(memory.SmallRequest); err != nil {
			s.Errorf("after the release, a large body got %v", err)
		}
	})
}
