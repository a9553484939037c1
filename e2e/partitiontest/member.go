package partitiontest

import (
	"context"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// rpcTimeout bounds one question to a member. It is asked again after a timeout.
const rpcTimeout = time.Second

// Member is one member of a [Cluster].
type Member struct {
	c                *Cluster
	member           *cluster.Member
	isolated, frozen bool
}

// String returns the member's name, such as "m1".
func (m *Member) String() string { return m.member.Name }

// Endpoint returns the member's client URL.
func (m *Member) Endpoint() string { return m.member.Endpoint() }

// Isolate cuts the member off from the other members. Clients still reach it.
func (m *Member) Isolate() {
	m.c.t.Helper()
	m.c.t.Logf("isolating %s", m)
	m.isolated = true
	m.c.updateLinks()
}

// Freeze suspends the member's process. Its connections stay open, but it answers nothing. Windows does not
// support this.
func (m *Member) Freeze() {
	m.c.t.Helper()
	m.c.t.Logf("freezing %s", m)
	m.c.check("freeze "+m.String(), m.member.Etcd().Freeze())
	m.frozen = true
}

// Heal ends the member's faults. If a majority is then free of faults, it waits until the member serves again.
func (m *Member) Heal() {
	m.c.t.Helper()
	m.endFaults()
	m.c.awaitServing()
}

func (m *Member) endFaults() {
	m.c.t.Helper()
	if !m.isolated && !m.frozen {
		return
	}
	m.c.t.Logf("healing %s", m)
	m.c.check("resume "+m.String(), m.member.Etcd().Thaw())
	m.isolated, m.frozen = false, false
	m.c.updateLinks()
}

// serves reports whether the member completes a linearizable read.
func (m *Member) serves(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	_, err := m.member.Client().Get(ctx, "partitiontest")
	return err == nil
}

func (m *Member) leads(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	cli := m.member.Client()
	status, err := cli.Status(ctx, cli.Endpoints()[0])
	return err == nil && status.Leader == m.member.ID()
}
