package judge

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// isLoss leaves out the reads that were ahead of their member, which have a rule of their own.
func isLoss(r load.Record, p load.Play) bool {
	_, lost := loss.Of(r)
	isJudged := r.Excepted == "" && r.Begin.Before(p.Ended)
	return lost && isJudged && !isFutureRevision(r)
}

// hasEqualChances reports whether a fault hits the worker as it hits its reference. With a single stream or a rare call,
// luck decides who is at the faulty member.
func hasEqualChances(r load.Record) bool {
	kind := habit.KindOf(r.Worker)
	return kind != habit.Rare && kind != habit.SlowReader
}

// habitLosses applies [NeverWorse] to the workers of habits. Any loss of the official application can excuse them. The
// counted kinds are left to [moreLosses].
func habitLosses(p load.Play, excepted []Loss) (findings []Finding) {
	isCompared := func(r load.Record) bool { return isLoss(r, p) && !habit.IsCounted(r.Worker) }
	p.Apps = map[string][]load.Record{
		load.Ours:     keep(p.Apps[load.Ours], func(r load.Record) bool { return habit.Adds(r.Worker) && hasEqualChances(r) && isCompared(r) }),
		load.Official: keep(p.Apps[load.Official], isCompared),
	}
	worse := worseLosses(p, excepted)
	for _, kind := range slices.Sorted(maps.Keys(worse)) {
		findings = append(findings, Finding{Rule(kind), worse[kind]})
	}
	return findings
}

// group is some workers of one kind, with the first of their records.
type group struct {
	first   load.Record
	workers map[string]bool
}

func groupByKind(app []load.Record, counts func(load.Record) bool) map[habit.Kind]group {
	byKind := map[habit.Kind]group{}
	for _, r := range keep(app, counts) {
		kind := habit.KindOf(r.Worker)
		if _, known := byKind[kind]; !known {
			byKind[kind] = group{first: r, workers: map[string]bool{}}
		}
		byKind[kind].workers[r.Worker] = true
	}
	return byKind
}

// compareLosers describes the kinds of worker of which too many of ours have a loss that counts.
func compareLosers(p load.Play, counts func(load.Record) bool, tooMany func(kind habit.Kind, ours, references int) bool) (bad []string) {
	ours, references := groupByKind(p.Apps[load.Ours], counts), groupByKind(p.Apps[load.Official], counts)
	for _, kind := range slices.Sorted(maps.Keys(ours)) {
		n, reference, first := len(ours[kind].workers), len(references[kind].workers), ours[kind].first
		if tooMany(kind, n, reference) {
			bad = append(bad, fmt.Sprintf("%d of our %s workers had losses, and %d of their references; the first: %s", n, kind, reference, describeLoss(first, p)))
		}
	}
	return bad
}

// calmLosses finds what outlasts a fault, or needs none. No loss during a fault excuses it.
func calmLosses(p load.Play, truth habit.Truth) []string {
	inCalm := func(r load.Record) bool { return isLoss(r, p) && truth.Calm(happened(r), settleTime) }
	return compareLosers(p, inCalm, func(_ habit.Kind, ours, references int) bool { return ours > references })
}

// happened is when a loss can have come about. A slow reader learns of it only after its pause.
func happened(r load.Record) habit.Period {
	period := during(r)
	if habit.KindOf(r.Worker) == habit.SlowReader {
		period.From = period.From.Add(-habit.MaxReadPause)
	}
	return period
}

// spreadLosses finds a fault that costs only the references at its member, but most of our clients. Exceptions concern
// what was in flight, so they do not cover a token that is refused.
func spreadLosses(p load.Play, excepted []Loss) []string {
	if slices.Contains(excepted, FailedWrites) {
		excepted = append(slices.Clip(excepted), FailedLocks) // A lock begins with a write.
	}
	workers := groupByKind(p.Apps[load.Ours], func(load.Record) bool { return true })
	counts := func(r load.Record) bool {
		kind, _ := loss.Of(r)
		return habit.Adds(r.Worker) && isLoss(r, p) && (isRefusedToken(r) || !slices.Contains(excepted, Loss(kind)))
	}
	return compareLosers(p, counts, func(kind habit.Kind, ours, references int) bool {
		return references > 0 && ours > 2*references && 2*ours > len(workers[kind].workers)
	})
}

func isRefusedToken(r load.Record) bool {
	return strings.Contains(r.Err, rpctypes.ErrInvalidAuthToken.Error())
}

// silentEnds describes the watches that were closed without an error. clientv3 itself drops the error of a broken stream
// if the reader is slow, so a reference that does the same excuses them.
func silentEnds(ours []load.Record, p load.Play) (bad []string) {
	silent := func(r load.Record) bool {
		return r.Err == habit.ClosedSilently && habit.Adds(r.Worker) && r.Excepted == ""
	}
	if slices.ContainsFunc(p.Apps[load.Official], silent) {
		return nil
	}
	for _, r := range keep(ours, silent) {
		bad = append(bad, describeLoss(r, p))
	}
	return bad
}
