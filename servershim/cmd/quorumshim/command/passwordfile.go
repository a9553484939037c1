package command

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/time/rate"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// readPasswordFile returns the file's only line that is not blank. Spaces in it are part of the password. Its errors name
// the file.
func readPasswordFile(path string) (string, error) {
	text, err := textfile.Read(path)
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
	switch {
	case err != nil:
		return "", err
	case len(lines) == 0:
		return "", fmt.Errorf("%s is empty", path)
	case !utf8.ValidString(text): // Protobuf would refuse the login, with an error that does not name the file.
		return "", fmt.Errorf("%s is not UTF-8 text: save it as UTF-8", path)
	case len(lines) > 1:
		return "", fmt.Errorf("%s has several lines: want the password alone", path)
	}
	return lines[0], nil
}

const (
	// rejectionLogInterval is the least time between two lines about a rejected password, which is tried every 10 s.
	rejectionLogInterval = time.Minute
	// readTimeout is how long logins wait for one read of the file, which can be on a network file system that hangs.
	readTimeout = time.Second
)

// passwordFile is a [membership.PasswordSource] that reads --password-file for each login, so that a new password needs no restart.
type passwordFile struct {
	path string
	read func(path string) (string, error) // It is [rereadPasswordFile], except in tests.

	log        *slog.Logger
	logging    sync.Mutex // It is held while a rejection is being logged.
	rejections rate.Sometimes

	mu       sync.Mutex      // Guards the following fields.
	last     string          // The latest password that could be read.
	reading  context.Context // That of the read in flight, or nil. See [passwordFile.startRead].
	fallback error           // Why the latest login has got the last password instead of the file's, or nil.
}

// passwordSource returns nil unless resolve has read the password from a file.
func (c *connectionFlags) passwordSource(log *slog.Logger) membership.PasswordSource {
	if c.passwordFile == "" || c.user == "" {
		return nil
	}
	return &passwordFile{
		path: c.passwordFile, read: rereadPasswordFile, last: c.password,
		log: log, rejections: rate.Sometimes{Interval: rejectionLogInterval},
	}
}

// Password falls back to the last password, because the file may be in the middle of being replaced, or may have been
// removed on purpose after the start.
func (f *passwordFile) Password() string {
	read := f.startRead()
	<-read.Done()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fallback = context.Cause(read)
	if errors.Is(f.fallback, context.Canceled) {
		f.fallback = nil
	}
	return f.last
}

// startRead returns a context that ends with the read, or after readTimeout. Its cause is the read's error, or
// [context.Canceled] after a success. A read cannot be interrupted, so logins share the one in flight, and its deadline.
func (f *passwordFile) startRead() context.Context {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.reading != nil {
		return f.reading
	}
	tooSlow := fmt.Errorf("reading %s takes over %v", f.path, readTimeout)
	ctx, end := context.WithCancelCause(context.Background())
	timeout := time.AfterFunc(readTimeout, func() { end(tooSlow) })
	f.reading = ctx
	go func() {
		defer timeout.Stop()
		password, err := f.read(f.path)
		f.mu.Lock()
		defer f.mu.Unlock()
		if err == nil {
			f.last = password
		}
		f.reading = nil
		end(err)
	}()
	return ctx
}

// Rejected names the file in the log. While the log blocks, further rejections are dropped instead of piling up.
func (f *passwordFile) Rejected() {
	if !f.logging.TryLock() {
		return
	}
	defer f.logging.Unlock()
	f.mu.Lock()
	fallback := f.fallback
	f.mu.Unlock()
	attrs := []slog.Attr{slog.String("password_file", f.path)}
	if fallback != nil {
		attrs = append(attrs, slog.String("detail", "the last password was used, because the file is unusable: "+fallback.Error()))
	}
	attrs = append(attrs, slog.String("remedy", "write the current password of --user into that file, which is read for each login"),
		slog.String("event", "login_failed"))
	f.rejections.Do(func() {
		f.log.LogAttrs(context.Background(), slog.LevelWarn, "the login has failed: wrong user or password", attrs...)
	})
}

// rereadPasswordFile leaves pipes and terminals alone. They have given their content at the start, and another read could
// wait forever.
func rereadPasswordFile(path string) (string, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file", path)
	}
	return readPasswordFile(path)
}
