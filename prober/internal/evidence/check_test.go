package evidence

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestMemberThatHasPassedGetsNoAdviceOnItsSchemeOrOurCertificate(t *testing.T) {
	for text, want := range map[string]struct{ before, after string }{
		"authentication handshake failed: EOF": {"use http", "the member, or a proxy on the way, closes new connections"},
		"error reading server preface: EOF":    {"use https", "the member, or a proxy on the way, closes new connections"},
		"read: connection reset by peer":       {"client certificate", "the connection breaks"},
		"write: broken pipe":                   {"client certificate", "the connection breaks"},
		"tls: expired certificate":             {"it has expired", "the server refuses our client certificate: it has expired"},
	} {
		var c checkState
		now, err := time.Unix(1000, 0), errors.New(text)
		if c.record(now, now, err); !strings.Contains(c.failure.String(), want.before) {
			t.Errorf("%s before a pass: got %q, want %q in it", text, c.failure, want.before)
		}
		c.record(now, now, nil)
		for range 2 {
			if c.record(now, now, err); c.failure.String() != want.after {
				t.Errorf("%s after a pass: got %q, want %q", text, c.failure, want.after)
			}
		}
	}
}
