package membership

import (
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// outdatedTokenTexts are etcd's errors for an outdated JWT. Early releases of 3.4 and 3.5, such as 3.4.16 and 3.5.0, send the
// second one, with the code Unknown.
var outdatedTokenTexts = []string{rpctypes.ErrAuthOldRevision.Error(), "auth: revision in header is old"}

// IsOutdatedToken reports whether etcd has refused a call because users or roles have changed since its JWT was issued.
// The call has had no effect, and needs a new login.
func IsOutdatedToken(err error) bool {
	return err != nil && slices.Contains(outdatedTokenTexts, rpctypes.ErrorDesc(err))
}

// MentionsOutdatedToken is like [IsOutdatedToken] for a text that can quote the error, such as the reason for which etcd
// has cancelled a watch.
func MentionsOutdatedToken(text string) bool {
	return slices.ContainsFunc(outdatedTokenTexts, func(known string) bool { return strings.Contains(text, known) })
}
