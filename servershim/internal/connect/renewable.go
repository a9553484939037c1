package connect

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// renewable is a value that is read from its files for each use, so that a renewal needs no restart. In the middle of a
// renewal, a file can be missing or empty, or a key can belong to another certificate. The last good value then stays in use.
type renewable[T any] struct {
	paths []string
	parse func([]textfile.File) (*T, error)
	last  atomic.Pointer[version[T]] // It is nil until the files have been usable.
}

// version is a value with the files that it was parsed from.
type version[T any] struct {
	value *T
	files []textfile.File
}

// newRenewable returns nil if the first path is empty. A nil renewable has a nil value.
func newRenewable[T any](parse func([]textfile.File) (*T, error), paths ...string) *renewable[T] {
	if paths[0] == "" {
		return nil
	}
	return &renewable[T]{paths: paths, parse: parse}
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

// lastGood reads no file.
func (r *renewable[T]) lastGood() *T {
	if r == nil || r.last.Load() == nil {
		return nil
	}
	return r.last.Load().value
}

// reload returns why the files are unusable now. It parses them only after a change, because an RSA key or a long CRL would
// slow every handshake.
func (r *renewable[T]) reload() error {
	if r == nil {
		return nil
	}
	var files []textfile.File
	for _, path := range r.paths {
		file, err := textfile.Load(path)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	last := r.last.Load()
	if last != nil && slices.EqualFunc(last.files, files, haveSameData) {
		return nil
	}
	value, err := r.parse(files)
	if err != nil {
		return err
	}
	r.last.Store(&version[T]{value: value, files: files})
	return nil
}

func haveSameData(a, b textfile.File) bool { return bytes.Equal(a.Data, b.Data) }
