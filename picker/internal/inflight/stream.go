package inflight

// Advice is what the policy wants of a stream that can move itself. Later values are more urgent.
type Advice int

const (
	// Stay means that nothing speaks against the stream's member.
	Stay Advice = iota
	// Spread means that the stream should be placed again, to even out the load.
	Spread
	// Hedge means that the member is suspect. A watch stream may then open a replacement, and the other streams ignore it.
	Hedge
	// Leave means that the member drains, or that its connection is being replaced.
	Leave
	// Ejected means that the member has failed, or is no endpoint any more.
	Ejected
)

// Mover opens the replacement of a stream before it ends that stream. The policy never ends it.
type Mover interface {
	// Advise is called in each step of the policy. It must not block.
	Advise(Advice)
}

// StreamInfo is what a call has in addition if it is a stream.
type StreamInfo struct {
	Mover    Mover // Nil if the policy has to end the stream when it should move.
	Replaces *Conn // That of the predecessor, which is not counted among its streams. It may be nil.
	// Overlaps is true if that predecessor was still open when this stream began.
	Overlaps bool
	// Elsewhere waits until some member passes its checks, and prefers another one than Replaces.
	Elsewhere bool
	// OverloadsFollower is true if Replaces is at a follower that cannot keep up with the renewals of this stream.
	OverloadsFollower bool
	// IsBrief is true if the stream soon ends by itself. Like a unary call, it may then use a connection's spare streams.
	IsBrief bool
	// FailWithoutMembers ends the wait for a connection with [ErrNoMember], once no member has had one for a while.
	FailWithoutMembers bool
	// FailIfSilent lets the policy end a download that is under way, once its ejected member has long been silent.
	FailIfSilent bool
}
