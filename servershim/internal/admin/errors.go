package admin

// DegradedError means that the cluster answers, but a member is not healthy, must stay, or could
// not be drained.
type DegradedError struct{ error }

// OutageError means that no member could be reached or has quorum. Errors of any type other than
// this and [DegradedError] are caused by the user's input.
type OutageError struct{ error }
