// Package weakmap is for the picker, and has a map that does not keep its values alive.
//
// The picker needs it for state that belongs to dial options or to an idle channel. gRPC never says when it has finished
// with those, so no code could delete their entries from an ordinary map.
package weakmap

import (
	"runtime"
	"sync"
	"weak"
)

// Map holds each value for as long as something else refers to it. The zero value is an empty map, and it is safe for
// concurrent use.
type Map[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]weak.Pointer[V]
}

// Load returns the value for key. It returns nil if there is none, or if the value has been garbage collected.
func (m *Map[K, V]) Load(key K) *V {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.values[key].Value()
}

// LoadOrStore returns the existing value for key. If there is none, it stores and returns the given value.
func (m *Map[K, V]) LoadOrStore(key K, value *V) *V {
	m.mu.Lock()
	defer m.mu.Unlock()
	if existing := m.values[key].Value(); existing != nil {
		return existing
	}
	if m.values == nil {
		m.values = make(map[K]weak.Pointer[V])
	}
	m.values[key] = weak.Make(value)
	runtime.AddCleanup(value, m.deleteIfCollected, key)
	return value
}

// deleteIfCollected removes the entry of a collected value, unless a new value has been stored under its key meanwhile.
func (m *Map[K, V]) deleteIfCollected(key K) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.values[key].Value() == nil {
		delete(m.values, key)
	}
}
