package command

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

var errNoPassword = errors.New("want name:password, --password-file or --password, because there is no terminal to prompt on")

// readPasswordFile returns the file's only line. Spaces in it are part of the password.
func readPasswordFile(path string) (string, error) {
	text, err := textfile.Read(path)
	password := strings.Trim(text, "\n")
	switch {
	case err != nil:
		return "", fmt.Errorf("--password-file: %w", err)
	case password == "":
		return "", fmt.Errorf("--password-file: %s is empty", path)
	case !utf8.ValidString(password) || strings.Contains(password, "\x00"):
		return "", fmt.Errorf("--password-file: %s is not UTF-8 text: save it as UTF-8", path)
	case strings.Contains(password, "\n"):
		return "", fmt.Errorf("--password-file: %s has several lines: want the password alone", path)
	}
	return password, nil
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
