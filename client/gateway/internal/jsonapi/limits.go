package jsonapi

import (
	"errors"
	"io"
	"math"
	"net/http"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Once a message has begun, each further paceBytes of it must arrive within paceTimeout. A large request on a slow link
// may thus take as long as it needs, and one that trickles in or has stopped is refused after ten seconds.
const (
	paceBytes   = 4 << 10
	paceTimeout = 10 * time.Second
)

var errTooSlow = status.Errorf(codes.DeadlineExceeded,
	"quorumwise: the request was not executed, because less than %d bytes of it arrived in %v: send it without a pause", paceBytes, paceTimeout)

// maxMessageBytes returns the limit for a request in JSON, whose values are in base64 and whose fields have names.
func maxMessageBytes(maxRequestBytes int) int {
	return int(min(int64(maxRequestBytes)*3/2+64<<10, math.MaxInt32))
}

// limitedReader applies the limits of size and pace to each message in the body of an HTTP request.
type limitedReader struct {
	body    io.Reader
	control *http.ResponseController
	limit   int

	size     int  // Of the current message, so far.
	isPaced  bool // It is false between the messages of a stream, where a client may pause.
	nextPace int  // The size at which the deadline is extended.
	deadline time.Time

	mu            sync.Mutex // Keeps a new deadline from undoing an interruption.
	isInterrupted bool
}

func (l *limitedReader) errTooLarge() error {
	return status.Errorf(codes.ResourceExhausted,
		"quorumwise: the request has more than %d bytes of JSON: send less at once, or raise the gateway's --max-request-bytes", l.limit)
}

func (l *limitedReader) beginMessage() { l.size, l.isPaced, l.nextPace = 0, true, 0 }

func (l *limitedReader) endMessage() {
	l.size, l.isPaced = 0, false
	l.setDeadline(time.Time{})
}

func (l *limitedReader) setDeadline(deadline time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.deadline = deadline; !l.isInterrupted {
		_ = l.control.SetReadDeadline(deadline)
	}
}

// interrupt makes a read that waits, and any later one, return io.EOF. Another goroutine than the reader may call it.
func (l *limitedReader) interrupt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isInterrupted = true
	_ = l.control.SetReadDeadline(time.Unix(1, 0))
}

// Read implements io.Reader.
func (l *limitedReader) Read(p []byte) (int, error) {
	if l.isPaced && l.size >= l.nextPace {
		l.nextPace = l.size + paceBytes
		l.setDeadline(time.Now().Add(paceTimeout))
	}
	n, err := l.body.Read(p)
	l.size += n
	switch {
	case l.size > l.limit:
		return 0, l.errTooLarge()
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return n, err
	case l.isPaced && !time.Now().Before(l.deadline):
		return n, errTooSlow
	}
	return n, io.EOF
}
