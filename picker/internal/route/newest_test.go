package route

import (
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/prober"
)

func answered(p *picker, member int, k kind, revision int64) {
	c := &call{request: request{kind: k}, conn: p.all[member].conn, placed: placement{newest: p.newest}}
	c.observe(&pb.RangeResponse{Header: &pb.ResponseHeader{Revision: revision}})
}

func pickerOfAll(members string) *picker {
	p := pickerOf(members)
	_, p.all = clusterOf(members, time.Hour)
	p.routes, _ = planRoutes(stepTime, &prober.Snapshot{}, p.all, false)
	return p
}

func TestReadFollowsTheNewestRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pickerOfAll("H *H H")
		expect := func(member int, why string) {
			t.Helper()
			if got := p.chooseNewest(time.Now()); got.conn != p.all[member].conn {
				t.Errorf("%s: the read goes to %s, want %d", why, got.conn.Address, member)
			}
		}
		expect(1, "nothing was seen")
		answered(p, 2, read, 10)
		answered(p, 0, read, 10)
		answered(p, 1, write, 9)
		expect(2, "a follower was the first to show it")
		answered(p, 1, write, 10)
		expect(1, "a write did not raise it")
		time.Sleep(MinRestoreTime)
		answered(p, 0, read, 3)
		expect(0, "the cluster may have been restored")
	})
}

func TestReadFollowsAFailingLeaderOnlyWhileItAnswers(t *testing.T) {
	p := pickerOfAll("H *S H")
	answered(p, 1, write, 10)
	now := p.newest.Load().at
	if at, later := p.chooseNewest(now), p.chooseNewest(now.Add(firstSilence)); !leads(*at) || leads(*later) {
		t.Errorf("the reads go to %s and then to %s, want only the first at the leader", at.conn.Address, later.conn.Address)
	}
}

// A watch that began after a revision of another history would lose events.
func TestNewestRevisionIsOfThisClusterAndRecent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pickerOfAll("*H H")
		s := &Stream{call: &call{placed: placement{newest: p.newest}}}
		answered(p, 0, write, 10)
		unjudged := s.NewestRevision()
		p.all[0].conn.inCluster.Store(true)
		recent := s.NewestRevision()
		if time.Sleep(MinRestoreTime); unjudged != 0 || recent != 10 || s.NewestRevision() != 0 {
			t.Errorf("got %d, %d and %d, want 0, 10 and 0", unjudged, recent, s.NewestRevision())
		}
	})
}
