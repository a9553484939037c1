package evidence

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestOtherSchemeIsAdvisedOnlyUntilACheckHasPassed(t *testing.T) {
	for _, text := range []string{"error reading server preface: EOF", "authentication handshake failed: EOF"} {
		var c checkState
		now := time.Now()
		if c.record(now, now, errors.New(text)); !strings.Contains(c.failure.String(), "use http") {
			t.Errorf("%q at the first check: %v", text, c.failure)
		}
		c.record(now, now, nil)
		if c.record(now, now, errors.New(text)); c.failure != closesConnections {
			t.Errorf("%q after a check has passed: %v", text, c.failure)
		}
	}
}
