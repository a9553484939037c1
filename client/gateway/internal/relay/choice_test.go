package relay

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober"
)

// membersIn returns members a, b, c... from the initials of their states: h(ealthy), s(uspect),
// u(nhealthy), e(xcluded), d(raining) or ? (unknown). The last one leads.
func membersIn(initials string) (members []prober.Member) {
	states := map[rune]prober.State{'h': prober.Healthy, 's': prober.Suspect, 'u': prober.Unhealthy, 'e': prober.Excluded, 'd': prober.Excluded, '?': prober.Unknown}
	for i, s := range initials {
		members = append(members, prober.Member{Endpoint: string(rune('a' + i)), State: states[s], Draining: s == 'd', Leads: i == len(initials)-1})
	}
	return members
}

func seededRandom() func() float64 { return rand.New(rand.NewPCG(1, 2)).Float64 }

func TestOrder(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, tt := range []struct {
		name, members string
		prefer        Prefer
		failed        string // these could not be dialled, longer and longer ago: 30 s, 60 s...
		want          string // the first ones, in order; a space: the rest in any
	}{
		{"all are there", "hhh", First, "", "a "},
		{"the leader first", "hhh", Leader, "", "c "},
		{"before the first check", "???", First, "", "a "},
		{"the first is unhealthy", "uhh", First, "", " -a"},
		{"or only suspect", "shh", First, "", " a"},
		{"the leader is unhealthy", "hhu", Leader, "", " -c"},
		{"nobody is healthy", "u?e", First, "", "bac "},
		{"a draining member ranks above an unhealthy one", "ud", First, "", "b -a"},
		{"but below a healthy one", "dh", First, "", "b -a"},
		{"all drain", "ddd", Leader, "", "c "},
		{"learners are for those who find nobody else", "eh", First, "", "b -a"},
		{"one that can't be reached comes last", "hhh", First, "a", " a"},
		{"for a minute", "hhh", First, "ba", "a b"},
		{"only one has an answer, and it can't be reached", "hss", Any, "a", " a"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			o := order{prefer: tt.prefer, first: "a", random: seededRandom(), retry: time.Minute, failed: make(map[string]time.Time)}
			for i, e := range tt.failed {
				o.failed[string(e)] = now.Add(-time.Duration(i+1) * 30 * time.Second)
			}
			got := ""
			for _, m := range o.sort(now, usable(membersIn(tt.members))) {
				got += m.Endpoint
			}
			want, without, _ := strings.Cut(tt.want, "-")
			first, last, _ := strings.Cut(want, " ")
			if !strings.HasPrefix(got, first) || !strings.HasSuffix(got, last) || without != "" && strings.Contains(got, without) {
				t.Errorf("%s, want %q", got, tt.want)
			}
		})
	}
}

func TestConnectionsSpread(t *testing.T) {
	for _, tt := range []struct {
		name, members string
		shares        map[string]seeds.Share
		want          [3]int
	}{
		{"evenly", "hhh", nil, [3]int{30, 30, 30}},
		{"over healthy members", "huh", nil, [3]int{45, 0, 45}},
		{"by weight", "hhh", map[string]seeds.Share{"a": {Priority: 0, Weight: 60}, "b": {Priority: 0, Weight: 20}, "c": {Priority: 0, Weight: 10}}, [3]int{60, 20, 10}},
		{"hardly to weight 0", "hhh", map[string]seeds.Share{"a": {Priority: 0, Weight: 0}, "b": {Priority: 0, Weight: 1000}, "c": {Priority: 0, Weight: 1000}}, [3]int{0, 45, 45}},
		{"over the lowest priority", "hhh", map[string]seeds.Share{"a": {Priority: 1, Weight: 1}, "b": {Priority: 2, Weight: 99}, "c": {Priority: 1, Weight: 2}}, [3]int{30, 0, 60}},
		{"over the next priority after a failure", "uhh", map[string]seeds.Share{"a": {Priority: 1, Weight: 1}, "b": {Priority: 2, Weight: 1}, "c": {Priority: 3, Weight: 1}}, [3]int{0, 90, 0}},
	} {
		o := order{random: seededRandom(), shares: tt.shares, load: make(map[string]int)}
		for range 90 {
			o.load[o.sort(time.Time{}, usable(membersIn(tt.members)))[0].Endpoint]++
		}
		if got := [3]int{o.load["a"], o.load["b"], o.load["c"]}; got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestGatewaysWithOneClientEachSpread(t *testing.T) {
	first := make(map[string]int)
	o := order{random: seededRandom()}
	for range 300 {
		first[o.sort(time.Time{}, membersIn("hhh"))[0].Endpoint]++
	}
	if len(first) != 3 || first["a"] > 150 || first["b"] > 150 || first["c"] > 150 {
		t.Errorf("300 gateways begin with %v", first)
	}
}

func TestRetriesGoRoundRobinWhateverTheLoad(t *testing.T) {
	o := order{random: seededRandom(), load: map[string]int{"b": 50, "c": 100}, lastTurn: make(map[string]int)}
	next := func() string {
		endpoint := o.sort(time.Time{}, membersIn("hhh"))[0].Endpoint
		o.place(endpoint)
		return endpoint
	}
	got := next()
	o.retries = 2
	if got += next() + next() + next() + next(); got != "abcaa" && got != "acbaa" {
		t.Errorf("got %s, want each other member once, and then the one with the fewest connections", got)
	}
}
