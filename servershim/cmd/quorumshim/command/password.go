package command

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

var errNoPassword = errors.New("want name:password, --password-file or --password, because there is no terminal to prompt on")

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
