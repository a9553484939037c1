package verdict

import (
	"slices"
	"sort"

	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// markExceptions returns a copy of the play in which each excepted loss names its exception. No record is dropped, so
// safety is judged on all of them.
func markExceptions(t trial) load.Play {
	marked := t.play
	marked.Apps = map[string][]load.Record{}
	for client, app := range t.play.Apps {
		marked.Apps[client] = t.markApplication(client, slices.Clone(app))
	}
	return marked
}

func (t trial) markApplication(client string, app []load.Record) []load.Record {
	t.markDisplaced(app)
	for _, l := range loss.All(app, t.play) {
		if l.What == load.QuietOpened {
			l.End = t.play.Ended // It has been silent until then.
		}
		app[l.Index].Excepted = string(t.exceptionFor(client, l))
	}
	for _, wait := range loss.Waits(app, t.play) {
		if wait.Excepted = string(t.exceptionFor(client, wait)); wait.Excepted != "" {
			later := sort.Search(len(app), func(i int) bool { return app[i].End.After(wait.End) })
			app = slices.Insert(app, later, loss.WaitRecord(wait))
		}
	}
	return app
}

// exceptionFor returns nothing if the loss counts.
func (t trial) exceptionFor(client string, l loss.Loss) Name {
	t.loser = client
	isRepeated := client == load.Ours && t.repeatsItself(l)
	for _, e := range exceptions {
		if (client == load.Ours || e.eitherClient) && (!isRepeated || e.evenIfRepeated) && e.applies(t, l) {
			return e.name
		}
	}
	return ""
}
