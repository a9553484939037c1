package healthsvc

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// DrainPolicy says which clients may drain a member. It is "none", or a comma-separated list of
// rules, one of which a client has to match:
//
//	local     it connects over TCP from the shim's own host, and on Linux as root or as the shim's user
//	verified  it has a client certificate that the server verified
//	cn=NAME   it has such a certificate with this common name
//
// The empty policy means "local". A proxy on the shim's host gives its clients the rights of its own user.
type DrainPolicy string

const (
	ruleNone       = "none"
	ruleLocal      = "local"
	ruleVerified   = "verified"
	ruleNamePrefix = "cn="
)

func (p DrainPolicy) rules() []string {
	if p == "" {
		return []string{ruleLocal}
	}
	var rules []string
	for rule := range strings.SplitSeq(string(p), ",") {
		if rule = strings.TrimSpace(rule); rule != "" {
			rules = append(rules, rule)
		}
	}
	return rules
}

// Validate returns an error if the policy is malformed. Such a policy allows no client.
func (p DrainPolicy) Validate() error {
	rules := p.rules()
	if slices.Equal(rules, []string{ruleNone}) {
		return nil
	}
	if len(rules) == 0 || slices.ContainsFunc(rules, isUnknownRule) {
		return fmt.Errorf("%q: want none, or a comma-separated list of local, verified and cn=NAME", string(p))
	}
	return nil
}

func isUnknownRule(rule string) bool {
	if name, ok := strings.CutPrefix(rule, ruleNamePrefix); ok {
		return name == ""
	}
	return rule != ruleLocal && rule != ruleVerified
}

func (p DrainPolicy) allows(c caller) bool {
	return p.Validate() == nil && slices.ContainsFunc(p.rules(), c.matches)
}

// caller is what the transport tells about a client.
type caller struct {
	address    string
	origin     origin
	verified   bool   // its certificate was verified
	commonName string // of the verified certificate

	declaresDrain bool // its request has headerHoldDrain
}

func callerOf(ctx context.Context) caller {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return caller{address: "unknown", origin: origin{name: "a client"}}
	}
	c := caller{address: fmt.Sprint(p.Addr), origin: originOf(p)}
	c.declaresDrain = slices.Contains(metadata.ValueFromIncomingContext(ctx, headerHoldDrain), "1")
	if info, ok := p.AuthInfo.(credentials.TLSInfo); ok && len(info.State.VerifiedChains) > 0 {
		c.verified = true
		if chain := info.State.VerifiedChains[0]; len(chain) > 0 {
			c.commonName = chain[0].Subject.CommonName
		}
	}
	return c
}

func (c caller) matches(rule string) bool {
	switch rule {
	case ruleLocal:
		return c.origin.local
	case ruleVerified:
		return c.verified
	default:
		return rule == ruleNamePrefix+c.commonName
	}
}
