package judge

import (
	"fmt"
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// mark is what a write leaves in the store, and no other write does.
type mark struct{ key, value string }

func wrote(r load.Record) bool { return r.What == load.Put || r.What == load.Txn && !r.Other }

// writers are the records of writes by what they leave.
func writers(app []load.Record) map[mark]load.Record {
	all := map[mark]load.Record{}
	for _, r := range app {
		if wrote(r) {
			all[mark{r.Key, r.Value}] = r
		}
	}
	return all
}

// writes compares what writers were told with what happened.
func writes(app []load.Record, p load.Play) (bad []string) {
	by, keys := writers(app), map[string]bool{}
	for m := range by {
		keys[m.key] = true
	}
	revs, newest := map[mark][]int64{}, map[string]int64{}
	for _, c := range p.History {
		if !keys[c.Key] {
			continue
		}
		m := mark{c.Key, c.Value}
		r, known := by[m]
		if !known {
			bad = append(bad, fmt.Sprintf("revision %d of %q (%q) is a write of nobody, or of somebody who was told that it did not happen", c.Rev, c.Key, c.Value))
		} else if r.What == load.Txn && r.Expect != newest[c.Key] {
			bad = append(bad, fmt.Sprintf("%s replaced revision %d, though it compared %d", who(p, r), newest[c.Key], r.Expect))
		}
		revs[m], newest[c.Key] = append(revs[m], c.Rev), c.Rev
	}
	for _, r := range app {
		if why := untrue(r, revs[mark{r.Key, r.Value}]); why != "" {
			bad = append(bad, who(p, r)+" "+why)
		}
	}
	return bad
}

// untrue says what is wrong with the answer to a write that stands at some revisions.
func untrue(r load.Record, revs []int64) string {
	switch {
	case r.Other && r.Rev == r.Expect:
		return fmt.Sprintf("wrote nothing, though it found revision %d as it should", r.Rev)
	case !wrote(r):
		return ""
	case len(revs) > 1:
		return fmt.Sprintf("happened more than once, at revisions %d", revs)
	case r.Err == "" && len(revs) == 0:
		return fmt.Sprintf("was acknowledged at revision %d and is not in the store", r.Rev)
	case r.Err == "" && revs[0] != r.Rev:
		return fmt.Sprintf("was acknowledged at revision %d and stands at %d", r.Rev, revs[0])
	case r.Err != "" && !r.Maybe && len(revs) > 0:
		return fmt.Sprintf("failed for certain (%s) and stands at revision %d", r.Err, revs[0])
	}
	return ""
}

// LateWrites returns a message for each key on which an abandoned write was applied after a newer, acknowledged write.
// It checks only keys that a single worker writes sequentially. Linearizability allows such a late write, because a
// write with an unknown outcome may take effect at any time, but the application has still lost data.
func LateWrites(app []load.Record, p load.Play) (bad []string) {
	by, owner := writers(app), map[string]string{}
	for m, r := range by {
		if other, known := owner[m.key]; known && other != r.Worker {
			owner[m.key] = "" // several
			continue
		}
		owner[m.key] = r.Worker
	}
	type loss struct{ late, newer load.Record }
	losses, acked, last := map[string]loss{}, map[string]load.Record{}, map[string]load.Record{}
	for _, c := range p.History {
		r, known := by[mark{c.Key, c.Value}]
		if !known || owner[c.Key] == "" {
			continue
		}
		r.Rev, last[c.Key] = c.Rev, r
		if newer, ok := acked[c.Key]; ok && r.Begin.Before(newer.Begin) {
			losses[c.Key] = loss{r, newer}
		} else if r.Err == "" {
			acked[c.Key] = r
		}
	}
	for _, key := range slices.Sorted(maps.Keys(losses)) {
		l := losses[key]
		text := fmt.Sprintf("%s came at revision %d, over the newer one of revision %d that had been acknowledged %s",
			who(p, l.late), l.late.Rev, l.newer.Rev, when(p, l.newer.End))
		if last[key].Value == l.late.Value {
			text += ", and stayed"
		}
		bad = append(bad, text)
	}
	return bad
}
