// Package resume is for the picker's watch streams, and keeps track of the watches of one client stream, so that they
// can move between gRPC streams without missing or repeating an event. It is the pure core of package watch, and has no
// goroutine, lock, clock or I/O.
//
// # Terms
//
// A [Session] is the client's side: its watches, and the responses that are queued for it. A [Stream] is a member's side:
// one gRPC stream. A *subscription* is one watch on one stream. A watch is *announced* once the client has been given its
// creation response, and *complete through* a revision once the client has been given all its events up to that revision.
// A stream is *complete* once it carries all watches and has caught up with their history, so that it can replace another.
//
// # Why clientv3 cannot do this
//
// clientv3 resumes a watch after the last event that it saw. Take a key that last changed at revision 100, in a cluster
// that is now at 90,000. Revision 101 may be compacted, which ends the watch. If it is not, the next member has to scan
// 89,900 revisions, which can stall it. So the session sends progress requests, and hides their replies from the client.
// A reply with revision 90,000 shows that every watch is complete through it, and a new stream continues from there.
//
// Rewriting clientv3's own resume requests would not be safe. It resumes a watch that was created without a revision at
// the revision of its creation. That request looks exactly like a new watch that asks for the events of this revision.
//
// # Several streams
//
// Several streams can be open at once. Each event comes from the stream that has it first, and a watch ends only when it
// has failed on all of them. So a replacement that is not needed, or that does not work, costs the application nothing.
//
// clientv3 receives only whole responses, so its own resume revisions stay valid. If the session cannot continue, the
// caller can therefore always discard it and report the stream as broken.
//
// # Files
//
//	session.go    the client's side
//	watch.go      one watch, and which of its events the client has had
//	split.go      splitting responses for a client with a limit on their size
//	notbefore.go  keeping a lagging member from showing the client an older state than it has seen
//	stream.go     a member's side
//	create.go     how watches are created on a stream
//	failure.go    what becomes of a watch that a member has rejected, canceled or compacted
//	progress.go   progress requests, and when a stream has caught up
//	trust.go      whose progress replies are reliable
//	history.go    restored clusters, and the reads that let a compacted watch continue
//	undone.go     ending a watch whose start revision a restore has undone
//	rewind.go     taking the watches back to the client's own revisions, in case the cluster is being restored
package resume
