package connect

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// format says how files become a value.
type format[T any] struct {
	parse   func([]textfile.File) (*T, error)
	maxSize int // For each file, in bytes.
}

// renewable is a value that is read from its files for each use, so that a renewal needs no restart. In the middle of a
// renewal, a file can be missing or empty, or a key can belong to another certificate. The last good value then stays in use.
type renewable[T any] struct {
	format[T]
	paths []string
	good  atomic.Pointer[T] // It is nil until the files have been usable.

	// reloading lets one caller at a time read the files, and guards the following fields. Otherwise a slow caller could
	// bring an older value back, and each handshake of a burst would parse a new file for itself.
	reloading sync.Mutex
	parsed    []textfile.File // What was parsed last.
	problem   error           // Why that is unusable, or nil.
}

// at returns nil if the first path is empty. A nil renewable has a nil value.
func (f format[T]) at(paths ...string) *renewable[T] {
	if paths[0] == "" {
		return nil
	}
	return &renewable[T]{format: f, paths: paths}
}

// current fails only if the files have never been usable.
func (r *renewable[T]) current() (*T, error) {
	err := r.reload()
	value := r.lastGood()
	if value == nil {
		return nil, err
	}
	return value, nil
}

// lastGood reads no file, and never waits.
func (r *renewable[T]) lastGood() *T {
	if r == nil {
		return nil
	}
	return r.good.Load()
}

// reload returns why the files are unusable now. It parses them only after a change, because an RSA key or a long CRL would
// slow every handshake.
func (r *renewable[T]) reload() error {
	if r == nil {
		return nil
	}
	r.reloading.Lock()
	defer r.reloading.Unlock()
	var files []textfile.File
	for _, path := range r.paths {
		file, err := textfile.Load(path, r.maxSize)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	if slices.EqualFunc(r.parsed, files, haveSameData) {
		return r.problem
	}
	value, err := r.parse(files)
	r.parsed = files
	r.problem = err
	if err == nil {
		r.good.Store(value)
	}
	return err
}

func haveSameData(a, b textfile.File) bool { return bytes.Equal(a.Data, b.Data) }
