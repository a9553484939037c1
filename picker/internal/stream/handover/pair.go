// Package handover is for the picker's streams that move between members, and has what they have in common. Those are
// watch, keepalive and Observe streams, and the watches of waiting locks.
//
// The caller sees one unbroken stream. Behind it are up to two gRPC streams, which are called *attempts*: the current one,
// and a *replacement* on another member. The policy never ends such a stream. It only gives advice (inflight.Advice), and
// the stream then moves itself, making the new attempt before it breaks the old one:
//
//  1. The policy advises the current attempt that its member is draining or ejected. For a watch stream, suspect is enough.
//  2. The stream opens a replacement, which the policy places on a better member. The current attempt keeps running.
//  3. If the replacement works, it is *promoted*: it becomes the current attempt, and the old one is closed.
//     If the old member recovers first, or the replacement fails, the replacement is *dropped*.
//
// So a replacement that is dropped costs the application nothing. What it takes for one to work differs between the kinds
// of streams, and each of the packages watch, lease and follow decides that for itself. Package reopen decides for all of
// them what follows a failure.
package handover

// Attempt is a pointer to the state of one gRPC stream.
type Attempt interface {
	comparable
	// Close cancels the gRPC stream, whose responses no longer count.
	Close()
}

// Pair holds the attempts behind one stream. It is not safe for concurrent use.
type Pair[A Attempt] struct {
	Current     A
	Replacement A // It is nil unless the stream is moving.
}

// DropReplacement closes the replacement, if there is one. The stream stays on the current attempt.
func (p *Pair[A]) DropReplacement() {
	var none A
	if p.Replacement != none {
		p.Replacement.Close()
		p.Replacement = none
	}
}

// Promote closes the current attempt, and puts the replacement in its place. There must be one.
func (p *Pair[A]) Promote() {
	var none A
	p.Current.Close()
	p.Current, p.Replacement = p.Replacement, none
}
