package bench

import "testing"

func TestRatiosAreTakenWithinARound(t *testing.T) {
	turns := func(gateway, proxy float64) round {
		return round{gatewayRoute: {Rate: gateway, CPU: 30}, grpcProxyRoute: {Rate: proxy, CPU: 20}}
	}
	// The medians of the two routes are equal, although the gateway is twice as fast in most rounds.
	rounds := []round{turns(20, 10), turns(40, 20), turns(10, 40)}
	if got, _ := gatewayToProxy.ratiosOf(rounds); got != (ratios{rate: 2, cpu: 1.5}) {
		t.Errorf("got %+v", got)
	}
	if _, isSupported := libraryToDirect.ratiosOf(rounds); isSupported {
		t.Error("got ratios for routes without a turn")
	}
}

func TestMissesAreListedByTheirDistanceFromTheGoal(t *testing.T) {
	var misses []miss
	for _, c := range []struct {
		row  string
		pair comparison
		got  ratios
	}{
		{"equal", gatewayToProxy, ratios{rate: 1, cpu: 1}},
		{"close", libraryToDirect, ratios{rate: 0.9, cpu: 3}},
		{"a", libraryToDirect, ratios{rate: 0.75, cpu: 1}},
		{"b", gatewayToProxy, ratios{rate: 0.8, cpu: 1}},
		{"c", gatewayToProxy, ratios{rate: 1.1, cpu: 2}},
	} {
		if m, isMiss := c.pair.missOf(c.row, c.got); isMiss {
			misses = append(misses, m)
		}
	}
	const want = "c (gateway: CPU 2.00); b (gateway: rate 0.80); a (library: rate 0.75)"
	if got := worstFirst(misses); got != want {
		t.Errorf("got %q: want %q", got, want)
	}
}
