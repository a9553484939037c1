// Package resume lets the watches of one client stream move between gRPC streams without a gap.
//
// A [Session] stands between clientv3 and the streams. It learns from progress replies, which it
// hides, up to which revision each watch is complete, and creates the watches from there on every
// new [Stream]. clientv3 itself would resume after the last event that it saw. For a quiet watch that
// revision may be compacted, or so old that the replay stalls the next member.
//
// Several streams can be open at once. Each event comes from the stream that has it first, and a
// watch ends only when it has failed on all of them. So a replacement that is not needed, or that
// does not work, costs the application nothing.
//
// Rewriting clientv3's own resume requests would not be safe. It resumes a watch that was created
// without a revision at the revision of its creation, and that request looks exactly like a new
// watch that asks for the events of this revision.
//
// clientv3 receives only complete responses, so its own resume revisions stay valid. When in doubt,
// the caller can therefore drop the session and report the stream as broken.
//
// The package has no goroutine, lock, clock or I/O:
//
//	session.go   the client's side
//	watch.go     what the client has had of one watch
//	split.go     responses for a client with a limit on their size
//	seen.go      how a lagging member is kept from taking the client back in time
//	stream.go    a member's side
//	create.go    how watches are created on a stream
//	failure.go   what becomes of a watch that a stream cannot carry
//	progress.go  progress requests, and when a stream has caught up
//	trust.go     which members' replies can be believed
//	history.go   restored clusters, and reads that bridge a compaction
package resume
