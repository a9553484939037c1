package client

import (
	"context"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// changeInterval is how often [Changes] looks at what the client knows, which makes no call.
const changeInterval = 100 * time.Millisecond

// Status is what a client knows about its cluster at one moment.
type Status struct {
	// Members has the state of each member, as [Health] returns it.
	Members []Member
	// Leader is the member ID of the leader. It is zero while no leader is known to have a quorum.
	Leader uint64
	// Warnings has all current warnings, as [Warnings] returns them, and not only the new ones.
	Warnings []Warning
}

// Changes returns a channel that delivers the client's current status, and then a new one within about 100 ms of each
// change in the members, their states, the leader or the causes of the warnings. The channel is closed when ctx ends or
// the client is closed. A client that was created without [New] or [DialOptions] has only an empty status.
//
// A slow receiver does not block the client. It skips the statuses that it has missed, and gets the latest one.
// While the channel is open, the client checks every member that has no shim twice a second.
func Changes(ctx context.Context, cli *clientv3.Client) <-chan Status {
	changes := make(chan Status)
	go func() {
		defer close(changes)
		sendChanges(ctx, cli, changes)
	}()
	return changes
}

func sendChanges(ctx context.Context, cli *clientv3.Client, changes chan<- Status) {
	ticker := time.NewTicker(changeInterval)
	defer ticker.Stop()
	var latest Status
	var sent *Status
	for hasPolicy := true; ; {
		if hasPolicy { // Asking a client without it is a call, and tells nothing.
			latest, hasPolicy = statusOf(ctx, cli)
		}
		if ctx.Err() != nil || isClosed(cli) {
			return
		}
		receiver := changes
		if sent != nil && sent.equal(latest) {
			receiver = nil
		}
		select {
		case receiver <- latest.clone(): // The receiver may modify it.
			sent = new(latest)
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

func statusOf(ctx context.Context, cli *clientv3.Client) (_ Status, hasPolicy bool) {
	s := snapshot(ctx, cli)
	status := Status{Members: s.Members, Warnings: s.Warnings}
	if s.Lost.IsZero() {
		status.Leader = uint64(s.Leader.ID)
	}
	return status, s != noPolicy
}

func (s Status) clone() Status {
	return Status{Members: slices.Clone(s.Members), Leader: s.Leader, Warnings: slices.Clone(s.Warnings)}
}

// equal ignores the times, and the wording of reasons.
func (s Status) equal(other Status) bool {
	type summary struct {
		endpoint        string
		id              uint64
		state           State
		leads, draining bool
	}
	summarize := func(m Member) summary { return summary{m.Endpoint, uint64(m.ID), m.State, m.Leads, m.Draining} }
	sameMember := func(a, b Member) bool { return summarize(a) == summarize(b) }
	sameCause := func(a, b Warning) bool { return a.Cause == b.Cause }
	return s.Leader == other.Leader && slices.EqualFunc(s.Members, other.Members, sameMember) && slices.EqualFunc(s.Warnings, other.Warnings, sameCause)
}
