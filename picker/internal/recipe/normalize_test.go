package recipe

import (
	"cmp"
	"math/bits"
	"slices"
)

// normalize makes states equal that behave alike, so that their number is finite and small.
func (w *world) normalize() {
	for i, late := range w.late {
		if !late.passes(w.store.owner) && late.modRevision != 0 {
			w.late[i] = lateWrite{} // A mod revision other than zero never returns.
		}
	}
	slices.SortFunc(w.late[:], func(a, b lateWrite) int { return cmp.Compare(a.rank(), b.rank()) })
	w.renumberRevisions()
}

// outdated stands for every mod revision that the key had earlier. They are only compared for equality.
const outdated = 1

// renumberRevisions closes the gaps between the revisions that anything remembers. Only their order matters.
func (w *world) renumberRevisions() {
	key := &w.store.owner
	revisions := append(make([]*int64, 0, 32), &key.created, &key.modified, &w.store.rival.created, &w.store.rival.modified)
	addModRevision := func(revision *int64) {
		if *revision != 0 && *revision != key.modified {
			*revision = outdated
		}
		revisions = append(revisions, revision)
	}
	for i := range lockCalls {
		a := &w.calls[i].acquisition
		a.ahead = "" // The model does not wait, but reads at any time.
		if a.phase == reading {
			a.seen.Mod = a.ownWrite // The next read replaces it.
		}
		revisions = append(revisions, &a.seen.Create)
		addModRevision(&a.seen.Mod)
		addModRevision(&a.ownWrite)
	}
	for i := range unlockCalls {
		r := &w.calls[lockCalls+i].release
		revisions = append(revisions, &r.target.Create)
		addModRevision(&r.target.Mod)
	}
	for i := range w.late {
		addModRevision(&w.late[i].modRevision)
	}
	inUse := uint64(1<<0 | 1<<outdated) // Bit n is set if some revision is n.
	for _, revision := range revisions {
		inUse |= 1 << *revision
	}
	for _, revision := range revisions {
		*revision = int64(bits.OnesCount64(inUse & (1<<*revision - 1)))
	}
	w.store.revision = int64(bits.OnesCount64(inUse))
}

// rank orders the late writes of a state. All that have a mod revision other than zero have the same.
func (w lateWrite) rank() (rank int) {
	for _, property := range [...]bool{w.isPending, w.deletes, w.isGuarded, w.modRevision == 0} {
		if rank *= 2; property {
			rank++
		}
	}
	return rank
}
