package leaselog

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/prober/incident"
)

// play renews a lease of 10 s once, runs the script, and returns the log. A word of a script is an event or a duration.
func play(t *testing.T, script string) string {
	var output strings.Builder
	log := incident.NewLog(slog.New(slog.NewTextHandler(&output, nil)))
	log.FollowCalls()
	m := NewMonitor(func() *incident.Log { return log })
	events := map[string]func(){
		"grant": func() { m.OnGrant(1, 10) }, "renew": func() { m.OnRenewal(1, Owner{}) }, "cancel": func() { m.OnCancel(1) },
		"alive": func() { m.OnResponse(1, 10, Owner{}) }, "gone": func() { m.OnResponse(1, 0, Owner{}) },
		"revoke": func() { m.OnRevocation(1) }, "not-found": func() { m.OnNotFound(1) },
		"blocked": func() { m.OnBlocked(time.Now()) }, "stream": m.OnUnblocked, "close": m.Close,
		"gone-at-gateway": func() { m.OnResponse(1, 0, Owner{Address: "host:1"}) },
		"stop":            func() { m.timer.Stop() },
	}
	for word := range strings.FieldsSeq("grant renew alive " + script) {
		if pause, err := time.ParseDuration(word); err == nil {
			time.Sleep(pause)
			synctest.Wait()
		} else {
			events[word]()
		}
	}
	time.Sleep(time.Minute)
	m.Close()
	log.Close()
	synctest.Wait()
	t.Log(output.String())
	return output.String()
}

func TestLeaseIsLostOnlyWhileItsOwnerRenewsIt(t *testing.T) {
	const overdue, expired = `lost="1 lease (overdue)"`, `lost="1 lease (expired)"`
	for name, tc := range map[string]struct{ script, want string }{
		"a renewal has no response":         {"3s renew", overdue},
		"the first renewal has no response": {"grant 4s renew", overdue},
		"the response comes too late":       {"3s renew 3s renew 4100ms alive alive 20s revoke not-found", overdue},
		"the program exits at once":         {"300ms renew alive 3s renew 7s close", overdue},
		"the caller times out":              {"3s renew 2s cancel", overdue},
		"no stream can be opened":           {"1s blocked", overdue},
		"etcd says that it is gone":         {"3s renew gone renew gone", expired},
		"etcd says so after the TTL":        {"3s renew 8s gone", expired},
		"a stopped client renews":           {"14s renew gone-at-gateway", expired},
		"a stopped client cleans up":        {"14s revoke not-found", expired},
		"this process is stopped":           {"stop 14s renew gone", "this_process_stalled_for=13s"},

		"its owner lets it expire":             {"", ""},
		"its owner asks after the TTL":         {"14s renew gone", ""},
		"streams break after that decision":    {"7s blocked", ""},
		"streams work again in time":           {"1s blocked 1s stream", ""},
		"its owner cancels a renewal":          {"3s renew cancel", ""},
		"its owner revokes it":                 {"revoke 3s renew gone", ""},
		"its owner revokes it in an outage":    {"3s renew 1s revoke", ""},
		"it is also renewed elsewhere":         {"9900ms renew 200ms alive 15s renew 1s alive", ""},
		"it was never renewed, and is used up": {"grant not-found", ""},
		"it has long been forgotten":           {"1h renew gone", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := play(t, tc.script)
				if tc.want == "" && got != "" {
					t.Error("want no line")
				}
				if tc.want != "" && (!strings.Contains(got, tc.want) || strings.Contains(got, "leases_lost=2")) {
					t.Errorf("want one lost lease, and %s", tc.want)
				}
			})
		})
	}
}

func TestLeasesThatAreNoLongerRenewedAreForgotten(t *testing.T) {
	var l ledger
	now := time.Unix(1000, 0)
	for id := range ID(maxLeases + 10) {
		l.onResponse(now, id, time.Second, Owner{})
	}
	if len(l.leases) != maxLeases {
		t.Errorf("%d leases are remembered, want %d", len(l.leases), maxLeases)
	}
	l.advance(now.Add(2 * retention))
	if len(l.leases) != 0 {
		t.Errorf("%d leases are still remembered", len(l.leases))
	}
}

func TestShortSessionsLeaveRoomForOtherLeases(t *testing.T) {
	var l ledger
	for id := range ID(2 * maxLeases) {
		now := time.Unix(1000, 0).Add(time.Duration(id) * time.Millisecond)
		l.advance(now)
		l.onResponse(now, id, time.Hour, Owner{})
		l.onRevoked(now, id)
	}
	if len(l.leases) > 2*manyLeases {
		t.Errorf("%d revoked leases are remembered", len(l.leases))
	}
}
