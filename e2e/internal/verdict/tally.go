package verdict

import (
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Tally is what one play adds to the [Totals].
type Tally struct {
	Losses map[Row]Count
	Uses   []Use
}

// Row is a kind of loss of one part of the workload.
type Row string

// These rows are only reported.
const (
	writesInElections Row = "failed writes and locks in elections"
	heldLocks         Row = "locks left held"
)

// chanceLosses are judged apart and in spite of their exceptions, which claim that they hit either client as often.
const chanceLosses Row = "losses that can hit either client"

// part is a part of the workload whose losses are compared by themselves. The official client's lock RPCs are bound
// to fail, and would outweigh the other workers.
type part string

const (
	standardPart part = ""
	addedPart    part = "added workers"
)

func partOf(worker string) part {
	if habit.Adds(worker) {
		return addedPart
	}
	return standardPart
}

func rowOf(kind loss.Kind, of part) Row {
	if of == standardPart {
		return Row(kind)
	}
	return Row(string(kind) + " of " + string(of))
}

// Count is how much each client has lost.
type Count struct {
	Ours, Official int
	Excepted       int // It is a part of Ours.
}

// TallyOf counts the losses of a play that [Judge] has marked.
func TallyOf(p load.Play) Tally {
	t := Tally{Losses: map[Row]Count{}, Uses: Uses(p)}
	for client, app := range p.Apps {
		for _, l := range loss.All(app, p) {
			if Name(l.Excepted).appliesToEitherClient() {
				t.count(chanceLosses, client, load.Record{})
			} else {
				t.count(rowOf(l.Kind, partOf(l.Worker)), client, l.Record)
			}
			if isWriteInElection(l, p) {
				t.count(writesInElections, client, l.Record)
			}
		}
		for _, r := range loss.HeldLocks(app, p) {
			t.count(heldLocks, client, r)
		}
	}
	return t
}

func (t Tally) count(row Row, client string, r load.Record) {
	c := t.Losses[row]
	switch {
	case client == load.Official:
		c.Official++
	case r.Excepted != "":
		c.Ours, c.Excepted = c.Ours+1, c.Excepted+1
	default:
		c.Ours++
	}
	t.Losses[row] = c
}

func isWriteInElection(l loss.Loss, p load.Play) bool {
	isStandardWrite := l.Is(loss.Writes, loss.Locks) && !habit.Adds(l.Worker)
	return isStandardWrite && p.Elections > 0 && overlapsOutage(l, p)
}

// Use says how often an exception has applied to one kind of our losses.
type Use struct {
	Exception Name
	Kind      loss.Kind
	Count     int
}

// Uses returns those of a play that [Judge] has marked, in the order in which they began.
func Uses(p load.Play) (uses []Use) {
	app := p.Apps[load.Ours]
	kinds := map[int]loss.Kind{}
	for _, l := range loss.All(app, p) {
		kinds[l.Index] = l.Kind
	}
	for i, r := range app {
		if r.Excepted == "" {
			continue
		}
		if r.What == habit.Waited {
			kinds[i] = loss.Time
		}
		uses = addUse(uses, Use{Name(r.Excepted), kinds[i], 1})
	}
	return uses
}

func addUse(uses []Use, use Use) []Use {
	i := slices.IndexFunc(uses, func(u Use) bool { return u.Exception == use.Exception && u.Kind == use.Kind })
	if i < 0 {
		return append(uses, use)
	}
	uses[i].Count += use.Count
	return uses
}
