package endpoint

import "strings"

// unknownHost replaces the host of a URL whose password has no certain end. It has no port, so it is not even looked up.
const unknownHost = "password-in-url.invalid"

// WithoutPassword returns an entry of clientv3.Config.Endpoints without a "user:password@", so that messages can show it.
// Everything up to the last "@" counts as a password if it has a colon, because a password can contain any character.
//
// An HTTP URL keeps its scheme and host, as clientv3 ignores the user there. But a "/", "?" or "#" before the "@" could also
// begin a path, so the host is then uncertain and is replaced. clientv3 cannot dial any other text with a password, and the
// result cannot be dialed either: nothing says whether it was meant for TLS.
func WithoutPassword(text string) string {
	at := strings.LastIndex(text, "@")
	if _, isSocket := cutSocket(text); isSocket || at < 0 || !strings.Contains(text[:at], ":") {
		return text
	}
	before, host := text[:at], text[at+1:]
	scheme, user, isURL := strings.Cut(before, "://")
	if s := Scheme(strings.ToLower(scheme)); !isURL || s != HTTP && s != HTTPS {
		return "redacted@" + host
	}
	if strings.ContainsAny(user, "/?#") {
		return scheme + "://" + unknownHost
	}
	return scheme + "://" + host
}
