package draw

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestScaledSeedsDrawEverySizeAndDistance(t *testing.T) {
	var all strings.Builder
	var leases, lists []int
	var outages []time.Duration
	for seed := range uint(500) {
		p := Simulated(firstScaledSeed + seed)
		fmt.Fprintln(&all, p)
		leases = append(leases, p.Habits.Leases.Count)
		lists = append(lists, p.Habits.Lists.Size)
		if p.Has(Outage) {
			outages = append(outages, p.Faults[0].For)
		}
	}
	for _, want := range []string{
		"members 2ms apart", "members 30ms apart", "members 80ms apart", "farther by", "70 % full", "90 % full",
		"added watches", "added leases", "new clients",
	} {
		if !strings.Contains(all.String(), want) {
			t.Errorf("no seed draws %q", want)
		}
	}
	expectLogScale(t, "leases", leases, 1, maxHeldLeases)
	expectLogScale(t, "lists", lists, minListSize, maxListSize)
	expectLogScale(t, "outages", outages, minOutage, maxOutage+time.Second)
}

// expectLogScale requires that the draws reach both ends of their range, and that most of them are small.
func expectLogScale[T ~int | ~int64](t *testing.T, what string, drawn []T, least, most T) {
	t.Helper()
	drawn = slices.DeleteFunc(drawn, func(value T) bool { return value == 0 })
	slices.Sort(drawn)
	first, median, last := drawn[0], drawn[len(drawn)/2], drawn[len(drawn)-1]
	if first < least || first > 2*least || last > most || last < most/2 || median > most/3 {
		t.Errorf("%s range from %v to %v with a median of %v, want %v to %v", what, first, last, median, least, most)
	}
}

// A seed that has left CI needs no place in the list.
func TestUnscaledSeedsAreThoseOfCI(t *testing.T) {
	var steps []byte
	for _, step := range []string{"simulation", "more_seeds"} {
		script, err := os.ReadFile("../../../.ci/steps/" + step)
		if err != nil {
			t.Fatal(err)
		}
		steps = append(steps, script...)
	}
	numbers := regexp.MustCompile(`\d+`).FindAllString(string(steps), -1)
	for _, seed := range unscaledSeeds {
		if !slices.Contains(numbers, strconv.Itoa(int(seed))) {
			t.Errorf("no step plays seed %d", seed)
		}
	}
}
