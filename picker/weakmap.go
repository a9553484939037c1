package picker

import (
	"runtime"
	"sync"
	"weak"
)

// weakMap finds values for as long as something else refers to them. It is for state that belongs to
// dial options and idle channels, which nobody closes. The zero value is ready to use.
type weakMap[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]weak.Pointer[V]
}

func (m *weakMap[K, V]) load(key K) *V {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.values[key].Value()
}

// loadOrStore returns the live value of key, or else stores and returns the given one.
func (m *weakMap[K, V]) loadOrStore(key K, value *V) *V {
	m.mu.Lock()
	defer m.mu.Unlock()
	if existing := m.values[key].Value(); existing != nil {
		return existing
	}
	if m.values == nil {
		m.values = make(map[K]weak.Pointer[V])
	}
	m.values[key] = weak.Make(value)
	runtime.AddCleanup(value, m.deleteIfDead, key)
	return value
}

func (m *weakMap[K, V]) deleteIfDead(key K) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.values[key].Value() == nil {
		delete(m.values, key)
	}
}
