package command

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

var errNoPassword = errors.New("want name:password, --password-file or --password, because there is no terminal to prompt on")

// readPasswordFile returns the file's only line that is not blank. Spaces in it are part of the password.
func readPasswordFile(cmd *cobra.Command, path string) (string, error) {
	text, err := textfile.Read(path)
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
	switch {
	case err != nil:
		return "", fmt.Errorf("--password-file: %w", err)
	case len(lines) == 0:
		return "", fmt.Errorf("--password-file: %s is empty", path)
	case !utf8.ValidString(text) || strings.Contains(text, "\x00"):
		return "", fmt.Errorf("--password-file: %s is not UTF-8 text: save it as UTF-8", path)
	case len(lines) > 1:
		return "", fmt.Errorf("--password-file: %s has several lines: want the password alone", path)
	}
	if strings.TrimSpace(lines[0]) != lines[0] {
		warn(cmd, "the line in "+path+" begins or ends with white space, which counts as part of the password")
	}
	return lines[0], nil
}

// promptForPassword reads a password from the terminal without echo. The prompt goes to standard
// error, so that the output can be piped.
func promptForPassword(cmd *cobra.Command, user string) (string, error) {
	input, ok := cmd.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(input.Fd())) {
		return "", fmt.Errorf("--user %s: %w", user, errNoPassword)
	}
	previous, err := term.MakeRaw(int(input.Fd()))
	if err != nil {
		return "", fmt.Errorf("cannot prompt for the password: %w: use --password-file", err)
	}
	defer term.Restore(int(input.Fd()), previous)
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{input, cmd.ErrOrStderr()}, "")

	// A read from a terminal cannot be cancelled. After a signal it ends with the process.
	entered := make(chan string, 1)
	go func() {
		defer close(entered)
		if password, err := terminal.ReadPassword("Password for " + user + ": "); err == nil {
			entered <- password
		}
	}()
	select {
	case password, ok := <-entered:
		if ok {
			return password, nil
		}
	case <-cmd.Context().Done():
	}
	fmt.Fprint(cmd.ErrOrStderr(), "\r\n")
	return "", fmt.Errorf("--user %s: no password was entered", user)
}
