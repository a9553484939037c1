// Package compare is for the seeded search, and holds the figures of package measure against those of a release, and
// against those of the official client. It does no I/O.
//
// # Against a release
//
// Both builds play the same seeds with the same harness. A seed fixes the plan, but not elections or the order of
// goroutines, so two plays of one build differ too. A change therefore fails in only two ways:
//
//   - A seed is confirmed as worse. [Suspects] picks the figures that look worse in the first play of each build. Only
//     fresh [Replays] decide about them, because the play that drew the suspicion is no fair sample. The more suspects a
//     run has, the more evidence each needs.
//   - The [Totals] of a measure are worse beyond chance. That finds a loss which is too small or too rare to show in one seed.
//
// If both builds are the same, each way fails at most about one run in two hundred. No case is excused, except by [Trades].
//
// The price is that replays seldom confirm a loss which fewer than two thirds of a seed's plays have, and that the totals need
// at least twelve seeds that differ. A loss that is both unsteady and rare can pass. A run of one or two seeds has the time
// for thorough replays, which confirm more.
//
// # Against the official client
//
// [OfficialReport] fails nothing. It lists where quorumwise still loses more, by kind of fault and by seed.
package compare

import (
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

// falseAlarms is the share of runs that chance may fail, in each of the two ways.
const falseAlarms = 0.005

// Play has the figures of the two applications in one play of a seed.
type Play struct {
	Ours, Official measure.Figures
}

// Seed is the first play of a seed by each build.
type Seed struct {
	Number  uint
	Kinds   []draw.Kind
	Change  Play
	Release Play // It is zero in a run without a release.
}
