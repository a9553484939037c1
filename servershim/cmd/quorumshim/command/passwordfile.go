package command

import (
	"context"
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
	case !utf8.ValidString(text) || strings.Contains(text, "\x00"):
		return "", fmt.Errorf("%s is not UTF-8 text: save it as UTF-8", path)
	case len(lines) > 1:
		return "", fmt.Errorf("%s has several lines: want the password alone", path)
	}
	return lines[0], nil
}

// rejectionLogInterval is the least time between two lines about a rejected password, which is tried every 10 s.
const rejectionLogInterval = time.Minute

// passwordFile is a [membership.PasswordSource] that reads --password-file for each login, so that a new password needs no restart.
type passwordFile struct {
	path       string
	log        *slog.Logger
	rejections rate.Sometimes

	mu      sync.Mutex // Guards the following fields.
	last    string     // The latest password that could be read.
	readErr error      // Why the latest read has failed, or nil.
}

// passwordSource returns nil unless resolve has read the password from a file.
func (c *connectionFlags) passwordSource(log *slog.Logger) membership.PasswordSource {
	if c.passwordFile == "" || c.user == "" {
		return nil
	}
	return &passwordFile{path: c.passwordFile, log: log, rejections: rate.Sometimes{Interval: rejectionLogInterval}, last: c.password}
}

// Password falls back to the last password, because the file may be in the middle of being replaced, or may have been
// removed on purpose after the start.
func (f *passwordFile) Password() string {
	password, err := f.reread()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readErr = err
	if err == nil {
		f.last = password
	}
	return f.last
}

// Rejected names the file in the log.
func (f *passwordFile) Rejected() {
	f.mu.Lock()
	readErr := f.readErr
	f.mu.Unlock()
	attrs := []slog.Attr{slog.String("password_file", f.path)}
	if readErr != nil {
		attrs = append(attrs, slog.String("detail", "the last password was used, because the file is unusable: "+readErr.Error()))
	}
	attrs = append(attrs, slog.String("remedy", "write the current password of --user into that file, which is read for each login"),
		slog.String("event", "login_failed"))
	f.rejections.Do(func() {
		f.log.LogAttrs(context.Background(), slog.LevelWarn, "the login has failed: wrong user or password", attrs...)
	})
}

// reread leaves pipes and terminals alone. They have given their content at the start, and another read could wait forever.
func (f *passwordFile) reread() (string, error) {
	if info, err := os.Stat(f.path); err == nil && !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file", f.path)
	}
	return readPasswordFile(f.path)
}
