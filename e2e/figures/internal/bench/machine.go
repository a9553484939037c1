package bench

import (
	"fmt"
	"io"
	"os"
	"strings"
)

// saturationThreshold is the use of the machine above which processes queue for the CPU. Times then measure the
// machine, which clients and members would not share in production.
const saturationThreshold machineUse = 0.85

// machineTicks is the time of all cores since boot, in the kernel's clock ticks. It is zero on systems other than Linux.
type machineTicks struct{ busy, idle int64 }

func readMachineTicks() machineTicks {
	text, _ := os.ReadFile("/proc/stat")
	return parseMachineTicks(string(text))
}

// parseMachineTicks reads the first line of /proc/stat. Stolen time counts as busy, because no process could use it.
func parseMachineTicks(stat string) machineTicks {
	var user, nice, system, idle, iowait, irq, softirq, steal int64
	if _, err := fmt.Sscan(strings.TrimPrefix(stat, "cpu "), &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal); err != nil {
		return machineTicks{}
	}
	return machineTicks{busy: user + nice + system + irq + softirq + steal, idle: idle + iowait}
}

func (t machineTicks) useSince(before machineTicks) machineUse {
	busy, idle := t.busy-before.busy, t.idle-before.idle
	if busy+idle <= 0 {
		return 0
	}
	return machineUse(busy) / machineUse(busy+idle)
}

// machineUse is the share of all cores that all processes of the machine have used, from 0 to 1. Zero means unknown.
type machineUse float64

func (u machineUse) saturated() bool { return u > saturationThreshold }

func (u machineUse) String() string {
	if u == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f %%", 100*float64(u))
}

// mark labels a table cell that was measured on a saturated machine.
func (u machineUse) mark(cell string) string {
	if u.saturated() {
		return "saturated (" + cell + ")"
	}
	return cell
}

// tally sums what must never happen over all runs, because a median would hide a single case.
type tally struct{ unsaturated, saturated int }

func (t *tally) add(count int, use machineUse) {
	if use.saturated() {
		t.saturated += count
	} else {
		t.unsaturated += count
	}
}

func (t tally) String() string {
	if t.saturated == 0 {
		return fmt.Sprint(t.unsaturated)
	}
	return fmt.Sprintf("%d, saturated (%d)", t.unsaturated, t.saturated)
}

func explainSaturation(out io.Writer) {
	fmt.Fprintf(out, "A run is saturated if the machine uses more than %v of all its cores, and a row if its median run is.\n"+
		"What is marked as saturated measures the machine, not quorumwise, and is not held against any limit.\n\n", saturationThreshold)
}
