package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// comparison holds one route against another, with the goals for the ratios.
type comparison struct {
	route, reference routeName
	minRate          float64 // zero if there is no goal
	maxCPU           float64 // zero if there is no goal
}

var (
	gatewayToProxy  = comparison{route: gatewayRoute, reference: grpcProxyRoute, minRate: 1, maxCPU: 1}
	libraryToDirect = comparison{route: libraryRoute, reference: directRoute, minRate: 0.9}
)

// ownGoals returns the goals that a row has beyond those of every row.
func (f feature) ownGoals() (goals []comparison) {
	if f.timesDirect == 0 {
		return nil
	}
	for _, name := range []routeName{libraryRoute, gatewayRoute, jsonRoute} {
		goals = append(goals, comparison{route: name, reference: directRoute, minRate: f.timesDirect})
	}
	return goals
}

// ratios are medians of the ratios within each round, on which a change in the machine's other load has little effect.
type ratios struct {
	rate float64
	cpu  float64 // zero if it is unknown, or if it would compare a proxy with a caller
}

// ratiosOf reports false if either route lacks the feature.
func (c comparison) ratiosOf(rounds []round) (ratios, bool) {
	first, hasRoute := rounds[0][c.route]
	reference, hasReference := rounds[0][c.reference]
	if !hasRoute || !hasReference {
		return ratios{}, false
	}
	got := ratios{rate: median(rounds, func(r round) float64 { return r[c.route].Rate / r[c.reference].Rate })}
	if c.comparesCPU() && first.CPU > 0 && reference.CPU > 0 {
		got.cpu = median(rounds, func(r round) float64 { return float64(r[c.route].CPU) / float64(r[c.reference].CPU) })
	}
	return got, true
}

// comparesCPU reports whether both routes are judged by the same kind of process.
func (c comparison) comparesCPU() bool {
	_, routeHasProxy := routeProxies[c.route]
	_, referenceHasProxy := routeProxies[c.reference]
	return routeHasProxy == referenceHasProxy
}

// miss is a row in which a route falls short of its goal.
type miss struct {
	text   string
	factor float64 // by which the route has to improve
}

// missOf reports false if the ratios meet the goals.
func (c comparison) missOf(row string, got ratios) (miss, bool) {
	var m miss
	var figures []string
	if got.rate < c.minRate {
		m.factor = c.minRate / got.rate
		figures = append(figures, fmt.Sprintf("rate %.2f", got.rate))
	}
	if c.maxCPU > 0 && got.cpu > c.maxCPU {
		m.factor = max(m.factor, got.cpu/c.maxCPU)
		figures = append(figures, fmt.Sprintf("CPU %.2f", got.cpu))
	}
	m.text = fmt.Sprintf("%s (%s: %s)", row, c.route, strings.Join(figures, ", "))
	return m, len(figures) > 0
}

func worstFirst(misses []miss) string {
	var texts []string
	for _, m := range slices.SortedStableFunc(slices.Values(misses), func(a, b miss) int { return cmp.Compare(b.factor, a.factor) }) {
		texts = append(texts, m.text)
	}
	return cmp.Or(strings.Join(texts, "; "), "none")
}
