package bench

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"testing"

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

func TestErrorIsFoundAtTheEndOfAJSONStream(t *testing.T) {
	begun := &http.Response{StatusCode: http.StatusOK}
	err := endOfJSON(begun, []byte("\"}]}}\n"+`{"error":{"code":8,"message":"full"}}`+"\n"))
	if status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got %v: want the error of the last line", err)
	}
	if err := endOfJSON(begun, []byte(`{"header":{}}`)); err != io.EOF {
		t.Errorf("got %v for a complete response", err)
	}
}

func TestMemoryLimitFollowsTheBytesInFlight(t *testing.T) {
	for _, c := range []struct {
		call      burstCall
		transport transport
		scale     scale
		want      byteSize
	}{
		{listCall, separateGRPC, ordinary, (64 + 20 + 2) * mebibyte},
		{listCall, separateGRPC, tenfold, (64 + 200 + 20) * mebibyte},
		{streamedListCall, sharedGRPC, ordinary, (64+20+1)*mebibyte + connectionAllowance},
		{listCall, separateJSON, ordinary, (64 + 64 + 2) * mebibyte},
		{putCall, separateGRPC, ordinary, (64 + 64 + 2) * mebibyte},
	} {
		row := memoryRow{memoryLoad{Call: c.call, Count: 16, ValueSize: 1 << 20}, c.transport, c.scale}
		if got := row.maxPeak(); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestMemoryLimits(t *testing.T) {
	puts := memoryRow{memoryLoad{Call: putCall, Count: 100, ValueSize: 1000}, sharedGRPC, ordinary}
	watches := memoryRow{memoryLoad{Call: catchUpCall, Count: 100, ValueSize: 1000}, sharedGRPC, ordinary}
	small := memoryRun{peak: mebibyte}
	for _, c := range []struct {
		name    string
		row     memoryRow
		run     memoryRun
		ofProxy *memoryRun
		exceeds bool
	}{
		{"peak at the limit", puts, memoryRun{peak: puts.maxPeak()}, nil, false},
		{"peak above the limit", puts, memoryRun{peak: puts.maxPeak() + 1}, nil, true},
		{"watchdog", puts, memoryRun{stopped: watchdogError{}}, nil, true},
		{"failed call", puts, memoryRun{burstResult: burstResult{Failed: 1}}, nil, true},
		{"writes below grpc-proxy", puts, small, &memoryRun{peak: gibibyte}, false},
		{"writes level with grpc-proxy", puts, small, &small, true},
		{"watches level with grpc-proxy", watches, small, &small, false},
	} {
		exceeded := c.row.exceededLimits(c.run, c.ofProxy)
		if (len(exceeded) > 0) != c.exceeds {
			t.Errorf("%s: got %q", c.name, exceeded)
		}
	}
}
