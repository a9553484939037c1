package forward

import "sync"

// maxIndexedTokens is far more than the logins that etcd can verify while a client opens its next connection.
const maxIndexedTokens = 4096

// tokenIndex joins the connections of one JSON client, which often has one for its watch and others for its calls.
// A connection that shows a token is taken for the caller to whom that token was issued, and shares its logins from
// then on. Another client of the same user has other tokens, and so stays apart. The zero value is ready for use.
type tokenIndex struct {
	mu      sync.Mutex
	issuers map[string]*logins
	byAge   []string // Oldest first.
}

func (x *tokenIndex) add(token string, issuer *logins) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.issuers == nil {
		x.issuers = make(map[string]*logins)
	}
	if _, known := x.issuers[token]; known || token == "" { // Two logins within a second can return the same JWT.
		return
	}
	x.issuers[token], x.byAge = issuer, append(x.byAge, token)
	if len(x.byAge) > maxIndexedTokens {
		delete(x.issuers, x.byAge[0])
		x.byAge = x.byAge[1:]
	}
}

// find returns nil for a token that is old, or that no JSON login at this gateway has returned.
func (x *tokenIndex) find(token string) *logins {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.issuers[token]
}
