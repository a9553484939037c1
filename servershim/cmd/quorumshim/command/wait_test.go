package command

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

// eventTimeout limits every wait in these tests. Only a test that fails waits so long.
const eventTimeout = time.Minute

// newCommandWithLongTimeouts returns a command whose default timeouts a busy machine does not trip.
// Flags and variables still override them.
func newCommandWithLongTimeouts(t *testing.T) *cobra.Command {
	root := newCommand()
	for _, cmd := range root.Commands() {
		for _, name := range []string{"dial-timeout", "command-timeout"} {
			if flag := cmd.Flag(name); flag != nil {
				if err := flag.Value.Set(eventTimeout.String()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	return root
}

// eventually polls until the condition returns nil.
func eventually(t *testing.T, condition func() error) {
	t.Helper()
	deadline := time.Now().Add(eventTimeout)
	for err := condition(); err != nil; err = condition() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// says waits until the log matches, and returns the match with its groups.
func says(t *testing.T, log *output, want string) (match []string) {
	t.Helper()
	pattern := regexp.MustCompile(want)
	eventually(t, func() error {
		if match = pattern.FindStringSubmatch(log.String()); match == nil {
			return fmt.Errorf("the log does not say %q:\n%s", want, log)
		}
		return nil
	})
	return match
}

// await runs quorumshim status until its output matches want.
func await(t *testing.T, want string, args ...string) {
	t.Helper()
	pattern := regexp.MustCompile(want)
	eventually(t, func() error {
		// The timeouts stay short, because an attempt that trips them is only one poll.
		out, cmd := new(output), newCommand()
		cmd.SetArgs(append([]string{"status"}, args...))
		cmd.SetOut(out)
		cmd.SetErr(io.Discard)
		_ = cmd.ExecuteContext(t.Context()) // It fails without a majority.
		if !pattern.MatchString(out.String()) {
			return fmt.Errorf("status says %s\nwant %q", out, want)
		}
		return nil
	})
}

// awaitPage waits until a page is served with status 200 and has a line that starts with each pattern.
func awaitPage(t *testing.T, url string, patterns ...string) {
	t.Helper()
	var body []byte
	for _, pattern := range patterns {
		line := regexp.MustCompile("(?m)^" + pattern)
		eventually(t, func() (err error) {
			if !line.Match(body) {
				body, err = readPage(url)
			}
			if err == nil && !line.Match(body) {
				return fmt.Errorf("%s has no line %s:\n%s", url, pattern, body)
			}
			return err
		})
	}
}

// readPage fails unless the page is served with status 200.
func readPage(url string) ([]byte, error) {
	resp, err := http.Get(url)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s:\n%s", url, resp.Status, body)
	}
	return body, err
}
