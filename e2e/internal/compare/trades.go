package compare

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

// Trade accepts that some measures are worse than in the release, in the seeds with one kind of fault.
type Trade struct {
	Kind     draw.Kind
	Measures []measure.Measure
	Reason   string
}

// Trades are those of one file.
type Trades []Trade

// Cover reports whether a measure may be worse in a seed with the kinds of fault.
func (t Trades) Cover(kinds []draw.Kind, m measure.Measure) bool {
	return slices.ContainsFunc(t, func(trade Trade) bool {
		return slices.Contains(kinds, trade.Kind) && slices.Contains(trade.Measures, m)
	})
}

// ParseTrades takes a line for each trade, as in "the target stalls | failed reads, longest wait | the reason". It skips
// empty lines, and those that begin with #.
func ParseTrades(text string) (trades Trades, err error) {
	const byteOrderMark = "\ufeff"
	for i, line := range strings.Split(strings.TrimPrefix(text, byteOrderMark), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		trade, err := parseTrade(line)
		if err != nil {
			return nil, fmt.Errorf("line %d, %q: %w", i+1, line, err)
		}
		trades = append(trades, trade)
	}
	return trades, nil
}

func parseTrade(line string) (Trade, error) {
	fields := strings.SplitN(line, "|", 3)
	if len(fields) < 3 || fields[2] == "" {
		return Trade{}, errors.New("want KIND OF FAULT | MEASURES | REASON")
	}
	trade := Trade{Kind: draw.Kind(strings.TrimSpace(fields[0])), Reason: strings.TrimSpace(fields[2])}
	if !slices.Contains(draw.Kinds, trade.Kind) {
		return Trade{}, fmt.Errorf("unknown kind of fault %q: want one of %q", trade.Kind, draw.Kinds)
	}
	for name := range strings.SplitSeq(fields[1], ",") {
		m := measure.Measure(strings.TrimSpace(name))
		if !slices.Contains(measure.All, m) {
			return Trade{}, fmt.Errorf("unknown measure %q: want one of %q", m, measure.All)
		}
		trade.Measures = append(trade.Measures, m)
	}
	return trade, nil
}
