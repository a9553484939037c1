package bench

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestKeysAreCountedOnceHoweverResponsesAreSplit(t *testing.T) {
	const keys = 300
	response := bytes.Repeat([]byte(listPrefix+"00001 value"), keys)
	for _, size := range []int{1, 2, 5, 6, 7, tailSize + 1, len(response)} {
		counter := keyCounter{marker: []byte(listPrefix)}
		for piece := range slices.Chunk(response, size) {
			counter.add(piece)
		}
		if counter.count != keys || !bytes.Equal(counter.tail, lastBytes(response, tailSize)) {
			t.Errorf("pieces of %d bytes: got %d keys and the tail %q", size, counter.count, counter.tail)
		}
	}
}

func TestRefusalIsFoundInTheStatusAndAtTheEndOfAJSONStream(t *testing.T) {
	refused := &http.Response{StatusCode: http.StatusTooManyRequests}
	begun := &http.Response{StatusCode: http.StatusOK}
	for _, err := range []error{
		endOfJSON(refused, []byte(`{"code":8,"message":"full"}`)),
		endOfJSON(begun, []byte("\"}]}}\n"+`{"error":{"code":8,"message":"full"}}`+"\n")),
	} {
		if status.Code(err) != codes.ResourceExhausted {
			t.Errorf("got %v: want a refusal", err)
		}
	}
	if err := endOfJSON(begun, []byte(`{"header":{}}`)); err != io.EOF {
		t.Errorf("got %v for a complete response", err)
	}
}

func TestMemoryLimits(t *testing.T) {
	puts := memoryLoad{Call: putCall, Count: 1000, MaxPeak: smallLoadLimit}
	stalled := stalledLoad("", listCall, 1)
	ended := func(o outcomes) memoryRun { return memoryRun{burstResult: burstResult{Outcomes: o}} }
	listsTook := func(before, during time.Duration) (run memoryRun) {
		run.BeforeStall.Lists.Longest = before
		run.DuringStall.Lists.Longest = during
		return run
	}
	for _, c := range []struct {
		name    string
		load    memoryLoad
		scale   scale
		run     memoryRun
		exceeds bool
	}{
		{"peak below the limit", puts, ordinary, memoryRun{peak: smallLoadLimit - 1}, false},
		{"peak at the limit", puts, ordinary, memoryRun{peak: smallLoadLimit}, true},
		{"peak within the allowance", puts, overload, memoryRun{peak: gibibyte}, false},
		{"peak beyond the allowance", puts, overload, memoryRun{peak: 2 * gibibyte}, true},
		{"watchdog", puts, overload, memoryRun{stopped: watchdogError{}}, true},
		{"refusal in an ordinary burst", puts, ordinary, ended(outcomes{Refused: 1}), true},
		{"refusal in an overload", puts, overload, ended(outcomes{Refused: 1}), false},
		{"failure in an overload", puts, overload, ended(outcomes{Failed: 1}), true},
		{"refusal of a stalled client", stalled, ordinary, ended(outcomes{Refused: 1}), false},
		{"short hold-up", stalled, ordinary, listsTook(time.Second, 2*time.Second), false},
		{"long hold-up", stalled, ordinary, listsTook(time.Second, 3*time.Second), true},
		{"long hold-up in an overload", stalled, overload, listsTook(time.Second, 3*time.Second), false},
	} {
		exceeded := memoryRow{c.load, sharedGRPC, c.scale}.exceededLimits(c.run)
		if (len(exceeded) > 0) != c.exceeds {
			t.Errorf("%s: got %q", c.name, exceeded)
		}
	}
}
