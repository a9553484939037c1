package token

import (
	"strconv"
	"strings"
	"time"
)

// RefreshInterval is how often a simple token that is in use is shown to the other members. It is well below the 5 minutes
// for which etcd keeps an unused one by default.
const RefreshInterval = 20 * time.Second

// maxSimpleLength bounds the memory for what only looks like a token, as etcd accepts any while authentication is off.
const maxSimpleLength = 64

// Simple is a token of etcd's default kind, which each member keeps in its memory.
type Simple struct {
	Value string // The whole token, "PREFIX.INDEX".
	Index uint64 // The raft index at its login.
}

// ParseSimple reports false for any other token, such as a JWT, which has three parts.
func ParseSimple(value string) (_ Simple, isSimple bool) {
	_, digits, hasDot := strings.Cut(value, ".")
	if !hasDot || len(value) > maxSimpleLength {
		return Simple{}, false
	}
	index, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return Simple{}, false
	}
	return Simple{Value: value, Index: index}, true
}
