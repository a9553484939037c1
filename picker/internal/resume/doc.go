// Package resume decides from which revision the watches of a broken stream continue.
//
// clientv3 resumes a watch after the last event that it saw. For a quiet watch that revision may be
// compacted, which ends the watch, or so old that replaying from it stalls the next member. A
// [Session] stands between clientv3 and a succession of gRPC streams. It learns from progress
// replies, which it hides, up to which revision each watch is complete, and recreates the watches
// from there on the next stream.
//
// Rewriting clientv3's own resume requests would not be safe. It resumes a watch that was created
// without a revision at the revision of its creation, and that request looks exactly like a new
// watch that asks for the events of this revision.
//
// clientv3 receives only complete responses, so its own resume revisions stay valid. When in doubt,
// the caller can therefore drop the session and report the stream as broken.
//
// The package has no goroutine, lock, clock or I/O.
package resume
