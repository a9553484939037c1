// Package share is for packages prober and discovery, and lets the users in a process that connect in the same way
// share one instance.
package share

import (
	"log/slog"
	"reflect"
	"sync"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership"
)

// Path is equal for users to whom an address means the same.
type Path struct {
	identity    string
	tls         bool
	credentials credentials.TransportCredentials // Set if there is no identity.
	unique      *byte                            // Set if the credentials cannot be compared either.
}

// PathOf returns the path of a user. An identity, unless it is empty, stands for its dialer and credentials.
func PathOf(identity string, creds credentials.TransportCredentials) Path {
	p := Path{identity: identity, tls: UsesTLS(creds)}
	switch {
	case identity != "", creds == nil:
	case reflect.ValueOf(creds).Comparable():
		p.credentials = creds
	default:
		p.unique = new(byte)
	}
	return p
}

// UsesTLS reports whether credentials, which may be nil, encrypt.
func UsesTLS(creds credentials.TransportCredentials) bool {
	return creds != nil && creds.Info().SecurityProtocol != "insecure"
}

// Key is equal for users that can share. Settings holds what only one kind of user has.
type Key[Settings comparable] struct {
	Path      Path
	Endpoints string
	Login     *membership.Login
	Logger    *slog.Logger
	Settings  Settings
}

// Registry counts the users of shared values. The zero value is ready to use. The functions that its
// methods take run under its lock, and must not block.
type Registry[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]*Entry[K, V]
}

// Entry is one shared value.
type Entry[K comparable, V any] struct {
	Value V
	key   K
	users int
}

// Join adds a user to the entry of a key, whose value is started if there is none.
func (r *Registry[K, V]) Join(key K, start func() V) *Entry[K, V] {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.entries == nil {
		r.entries = make(map[K]*Entry[K, V])
	}
	if r.entries[key] == nil {
		r.entries[key] = &Entry[K, V]{Value: start(), key: key}
	}
	r.entries[key].users++
	return r.entries[key]
}

// Leave removes a user. It reports whether that was the last one, who has to stop the value.
func (r *Registry[K, V]) Leave(e *Entry[K, V]) (last bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.users--; e.users == 0 {
		delete(r.entries, e.key)
	}
	return e.users == 0
}

// Rekey changes an entry in place, and reports false if it has other users or the key is taken.
func (r *Registry[K, V]) Rekey(e *Entry[K, V], key K, change func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.users > 1 || r.entries[key] != nil {
		return false
	}
	delete(r.entries, e.key)
	e.key, r.entries[key] = key, e
	change()
	return true
}
