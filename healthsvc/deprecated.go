package healthsvc

// Earlier names of the services.
const (
	// Deprecated: Use [Serving].
	ServiceServing = Serving
	// Deprecated: Use [Quorum].
	ServiceQuorum = Quorum
	// Deprecated: Use [Leader].
	ServiceLeader = Leader
	// Deprecated: Use [Read].
	ServiceRead = Read
	// Deprecated: Use [Write].
	ServiceWrite = Write
	// Deprecated: Use [Voter].
	ServiceVoter = Voter
	// Deprecated: Use [Live].
	ServiceLive = Live
)

// Names of response headers.
//
// Deprecated: Use [Ask], which parses the headers.
const (
	HeaderClusterID = headerCluster
	HeaderMemberID  = headerMember
	HeaderLeaderID  = headerLeader
	HeaderRaftTerm  = headerTerm
	HeaderReason    = headerReason
	HeaderProofAge  = headerAge
	HeaderRoundTrip = headerRoundTrip
)

// Names of optional response headers that shims do not send.
//
// Deprecated: Use [Follow]. Its stream ends when the shim restarts, and replaces polling.
const (
	HeaderShimStart = "etcd-shim-start"
	HeaderPoll      = "etcd-poll-ms"
)
