package prober

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestOverloadEjectsNobodyAtAClientWithoutCalls(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		sim := newSimulation(t, DefaultStallTolerance)
		record := &transcript{start: sim.now, summary: true, counts: make(map[string]int)}
		sim.run(2*time.Second, record)
		sim.change([]string{"use", "b=quiet"})
		sim.run(time.Duration(3000+random.IntN(500))*time.Millisecond, record)

		var changes []string
		fastest := 150 + random.IntN(1200)
		for _, name := range []string{"a", "b", "c"} {
			change := fmt.Sprintf("%s rtt %dms", name, fastest+random.IntN(fastest/2))
			sim.change(strings.Fields(change))
			changes = append(changes, change)
		}
		sim.run(8*time.Second, record)
		if strings.Contains(record.String(), "is unhealthy") {
			t.Fatalf("with %q:\n%s", changes, record)
		}
	}
}
