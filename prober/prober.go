// Package prober finds out which members of a cluster are usable, by comparing them: all are
// checked at the same moment, a round, and [judge] says what it means.
//
// A check is a read through the member's quorum, on a connection of the prober's own. Where a shim
// stands beside the member its heartbeats are the check, and the member is asked nothing. One
// goroutine owns all that changes; others read a [Snapshot].
package prober

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

const (
	calmPace    = 250 * time.Millisecond // between rounds
	suspectPace = 80 * time.Millisecond  // the same while a member is suspect, or where a shim has news
	// Where nobody has passed a check for that long, the pace is calm again and all are Unknown.
	nobody = 5 * time.Second
	// givenUp is when a check without an answer ends. No round is later, however long nobody has passed one.
	givenUp = time.Second
	// etcd asks a new leader only so long after the old one what that one never answered. Nobody is left for it but
	// the old leader.
	settled = 500 * time.Millisecond
)

// Endpoint is one member to check.
type Endpoint struct {
	Address    string        // as gRPC dials it
	ServerName string        // for the certificate
	Shim       string        // address of its shim; "" is port 2378 of the same host
	Member     membership.ID // If set, Address is a load balancer, which is redialled until this member answers.
}

// Config says what to check, and how to get there.
type Config struct {
	Endpoints   []Endpoint
	Credentials credentials.TransportCredentials
	Dial        func(context.Context, string) (net.Conn, error)
	// Identity tells probers apart that must not be shared, beside their endpoints. "" stands
	// for Credentials.
	Identity       string
	Login          *membership.Login
	Logger         *slog.Logger
	StallTolerance time.Duration
}

// Prober checks the members of one cluster.
type Prober struct {
	config  Config
	members []*member
	stop    context.CancelFunc
	running sync.WaitGroup // the loop, checks and what closes connections
	events  chan func()    // run by the loop, which owns all below

	round     *round // nil between two
	next      time.Time
	began     time.Time     // the newest round
	passed    time.Time     // the newest round that somebody passed
	quorum    bool          // somebody passed the newest round, or its last check still counts
	beat      time.Duration // the interval of the newest good heartbeat: it grows with the number of clients
	leader    Leader
	told      time.Time // when somebody last said who leads
	elsewhere []string  // client URLs of members that are not among the endpoints

	state shared
}

// Leader is who leads, as far as members with a quorum say.
type Leader struct {
	Cluster membership.ID
	ID      membership.ID // 0: not known
	Term    uint64
	Since   time.Time // when it followed another one; zero: we know of none
	before  membership.ID
}

// round is one check of all members at the same moment.
type round struct {
	begun   time.Time
	waiting map[*member]time.Duration // who has to answer yet, and how long that may take
	passed  map[*member]bool
	counted bool // somebody passed
}

func start(c Config) *Prober {
	ctx, stop := context.WithCancel(context.Background())
	p := &Prober{config: c, stop: stop, events: make(chan func()), passed: time.Now(), beat: healthsvc.ShortestInterval}
	for _, e := range c.Endpoints {
		p.members = append(p.members, &member{Endpoint: e, verdict: verdict{state: Unknown}})
	}
	p.publish(p.passed)
	p.running.Go(func() { p.run(ctx) })
	return p
}

// run is the loop.
func (p *Prober) run(ctx context.Context) {
	for _, m := range p.members {
		p.running.Go(func() { p.follow(ctx, m) })
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			for _, m := range p.members {
				if m.own != nil {
					p.running.Go(m.own.close)
				}
			}
			return
		case event := <-p.events:
			event()
		case <-timer.C:
		}
		timer.Reset(time.Until(p.step(ctx, time.Now())))
	}
}

// post has the loop run f.
func (p *Prober) post(ctx context.Context, f func()) {
	select {
	case p.events <- f:
	case <-ctx.Done():
	}
}

// step ends the round and begins the next one where it is time. It returns when it has to be called again.
func (p *Prober) step(ctx context.Context, now time.Time) time.Time {
	if p.round == nil && !now.Before(p.due()) {
		p.begin(ctx, now)
	}
	if p.round != nil {
		if end := p.round.end(); now.Before(end) {
			return end
		}
		p.judge(ctx, now)
	}
	return p.due()
}

// due is when the next round begins: in its turn, or as soon as the heartbeat of a shim is bad or overdue.
func (p *Prober) due() time.Time {
	due := p.next
	for _, m := range p.members {
		if m.state != Unhealthy && m.overdue.After(p.began) && m.overdue.Before(due) {
			due = m.overdue
		}
	}
	if least := p.began.Add(suspectPace); due.Before(least) {
		return least
	}
	return due
}

// end is when nobody has time left to answer.
func (r *round) end() time.Time {
	var longest time.Duration
	for _, wait := range r.waiting {
		longest = max(longest, wait)
	}
	return r.begun.Add(longest)
}

// begin checks everybody.
func (p *Prober) begin(ctx context.Context, now time.Time) {
	r := &round{begun: now, waiting: make(map[*member]time.Duration), passed: make(map[*member]bool)}
	p.round, p.began = r, now
	var quickest time.Duration
	for _, m := range p.members {
		if most := m.most(); most > 0 && (quickest == 0 || most < quickest) && m.state != Unhealthy && m.state != Excluded {
			quickest = most
		}
	}
	for _, m := range p.members {
		ask, wait := true, max(m.wait(quickest), p.beat) // many clients may ask at once
		if m.hasShim(now) {
			r.passed[m] = now.Before(m.overdue)
			ask, wait = p.ownCheck(m, now, wait)
		} else if m.state == Healthy && now.Before(m.overruled) || m.state == Unhealthy && now.Sub(m.asked) < p.pause() {
			continue
		}
		if wait > 0 {
			r.waiting[m] = wait
		}
		if ask {
			p.check(ctx, m, r)
		}
	}
}

// check reads through the quorum of one member.
func (p *Prober) check(ctx context.Context, m *member, r *round) {
	l, err := p.link(m)
	if err != nil {
		delete(r.waiting, m)
		m.reason = err.Error()
		return
	}
	limit := max(givenUp, r.waiting[m])
	p.running.Go(func() {
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		report, err := membership.CheckQuorum(limited, l.conn)
		took := time.Since(r.begun)
		p.post(ctx, func() { p.answered(ctx, m, r, took, report, err) })
	})
}

// link returns our own connection to a member.
func (p *Prober) link(m *member) (*link, error) {
	var err error
	if m.own == nil {
		if m.own, err = p.config.connect(m.Address, m.ServerName); err == nil {
			m.own.conn.Connect()
		}
	}
	return m.own, err
}

// answered takes in an answer, or that there is none. One that comes after its round teaches how
// long this member takes, except where nobody passed it: then it tells of the cluster.
func (p *Prober) answered(ctx context.Context, m *member, r *round, took time.Duration, report membership.Report, err error) {
	wait, inTime := r.waiting[m]
	delete(r.waiting, m)
	now := time.Now()
	credit := p.pause()
	if m.hasShim(now) {
		credit = heartbeatsOverruled * m.interval
		if p.round != nil {
			delete(p.round.waiting, m) // a later one may wait for it
		}
	}
	m.answers(now, report, err)
	if err != nil {
		return
	}
	m.overruled = now.Add(credit)
	if r.passed[m] = inTime && took <= wait; !r.passed[m] {
		m.reason = "it answered a quorum check late, after " + took.Round(time.Millisecond).String()
	}
	if m.reached && (r.passed[m] || r.counted && !m.hasShim(now) || m.mean == 0) { // a shim's member is read in bad times only
		m.quickest = max(1, min(cmp.Or(m.quickest, took), took))
	}
	m.reached = true // the first answer took the time to connect as well
	if c := p.cluster(); m.report.Cluster == c && (report.Term > p.leader.Term || c != p.leader.Cluster) {
		p.askLeader(ctx, m)
	} else if report.Term == p.leader.Term {
		p.lead(m, p.leader.ID, report.Term) // it may be late
	}
}

// judge ends the round.
func (p *Prober) judge(ctx context.Context, now time.Time) {
	r := p.round
	p.round = nil
	for m, wait := range r.waiting {
		m.reason = cmp.Or(m.reason, "no answer to a quorum check in "+wait.Round(time.Millisecond).String())
	}
	clear(r.waiting)
	var members []*verdict
	var passed []bool
	cluster := p.cluster()
	var term uint64
	for _, m := range p.members {
		if m.quickest > 0 {
			m.learn(m.quickest)
			m.quickest = 0
		}
		if m.report.Cluster == cluster && r.passed[m] {
			term = max(term, m.report.Term)
		}
		if m.exclude(m.exclusion(cluster), now) {
			continue
		}
		// An earlier check of our own can speak for a member, but not against the others.
		r.counted = r.counted || r.passed[m]
		members, passed = append(members, &m.verdict), append(passed, r.passed[m] || now.Before(m.overruled))
	}
	// The cluster was restored from a backup, or etcd tells the leader to logged-in users only since then.
	if 0 < term && term < p.leader.Term || r.counted && now.Sub(p.told) > time.Minute {
		p.leader = Leader{}
	}
	if p.quorum = r.counted || slices.Contains(passed, true) && !p.doubt(now); p.quorum {
		p.passed = r.begun
	}
	if r.counted {
		late := func(m *member) bool { return m.report.Member != p.leader.before && now.Sub(p.leader.Since) < settled }
		for _, m := range p.members {
			if late(m) {
				m.missed = 0
			}
		}
		judge(now, members, passed)
		for _, m := range p.members {
			if !late(m) && m.missed == 1 && m.hasShim(now) && !m.report.Quorum {
				m.missed++ // the shim says so after two checks without an answer
			}
		}
	} else if now.Sub(p.passed) > nobody { // whoever was lost before may lead after it
		for _, v := range members {
			*v = verdict{state: Unknown, since: p.passed.Add(nobody)}
		}
	}
	p.next = r.begun.Add(min(max(calmPace, r.begun.Sub(p.passed)/8), givenUp))
	if now.Sub(p.passed) < nobody && slices.ContainsFunc(members, func(m *verdict) bool { return m.state == Suspect }) {
		p.next = r.begun.Add(suspectPace)
	}
	for _, m := range p.members {
		if m.state == Unhealthy && m.missed == missesToLeave {
			p.askMembers(ctx)
		}
	}
	p.publish(now)
}
