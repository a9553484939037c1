package compare

import (
	"os"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

const exampleTrades = "\ufeff# A comment.\r\n\r\n the target stalls |\tfailed reads, longest wait | It mends a | b.\r\n"

func TestTradesAreRead(t *testing.T) {
	trades, err := ParseTrades(exampleTrades)
	if err != nil || len(trades) != 1 || trades[0].Reason != "It mends a | b." || !trades.Cover([]draw.Kind{draw.Drain, draw.Stall}, measure.Wait) {
		t.Errorf("got %+v and %v", trades, err)
	}
}

func TestBadTradeNamesItsLineAndTheRemedy(t *testing.T) {
	for line, want := range map[string]string{
		"the target stalls | failed reads":    "want KIND OF FAULT | MEASURES | REASON",
		"the target stalls | failed reads | ": "want KIND OF FAULT | MEASURES | REASON",
		"a stall | failed reads | So.":        `unknown kind of fault "a stall": want one of ["the target stalls"`,
		"the target stalls | reads | So.":     `unknown measure "reads": want one of ["failed reads"`,
	} {
		if _, err := ParseTrades("\n" + line); err == nil || !strings.HasPrefix(err.Error(), "line 2") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want line 2 and %q", line, err, want)
		}
	}
}

func TestOurTradesAreValid(t *testing.T) {
	text, err := os.ReadFile("../../../.ci/trades")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ParseTrades(string(text)); err != nil {
		t.Errorf(".ci/trades: %v", err)
	}
}

func FuzzParseTrades(f *testing.F) {
	f.Add(exampleTrades)
	f.Fuzz(func(t *testing.T, text string) {
		trades, _ := ParseTrades(text)
		for _, trade := range trades {
			if trade.Kind == "" || len(trade.Measures) == 0 || trade.Reason == "" {
				t.Errorf("%q gives the incomplete trade %+v", text, trade)
			}
		}
	})
}
