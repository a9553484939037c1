//go:build acceptance

package command

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// This test needs the kernel's pseudo-terminals.

func openPseudoTerminal(t *testing.T) (keyboard, terminal *os.File) {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("no pseudo-terminal:", err)
	}
	t.Cleanup(func() { keyboard.Close(); terminal.Close() })
	if err := unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	return keyboard, terminal
}

func echoes(t *testing.T, terminal *os.File) bool {
	settings, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
	if err != nil {
		t.Fatal(err)
	}
	return settings.Lflag&unix.ECHO != 0
}

func TestPasswordPrompt(t *testing.T) {
	args := []string{"status", "--endpoints", startLoginMember(t, 1).address, "--shim-port", testport.Free(t), "--user", "root"}
	for _, tt := range []struct {
		name, typed string
		code        int
		output      string
	}{
		{"correct", "secret\r", 0, " healthy "},
		{"backspace", "secrex\x7ft\n", 0, " healthy "},
		{"wrong", "secre\r", 3, "wrong user or password"},
		{"Ctrl-C", "secre\x03", 3, "no password was entered"},
		{"signal", "", 3, "no password was entered"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			keyboard, terminal := openPseudoTerminal(t)
			screen, cmd := new(output), newCommandWithLongTimeouts(t)
			cmd.SetIn(terminal)
			cmd.SetOut(screen)
			cmd.SetErr(screen)
			ctx, signal := context.WithCancel(t.Context())
			defer signal()
			exited := make(chan int, 1)
			go func() { exited <- execute(ctx, cmd, args) }()
			says(t, screen, "Password for root: ")
			if echoes(t, terminal) {
				t.Error("the terminal echoes the password")
			}
			if tt.typed == "" {
				signal()
			}
			fmt.Fprint(keyboard, tt.typed)
			if code := <-exited; code != tt.code || !strings.Contains(screen.String(), tt.output) || strings.Contains(screen.String(), "secre") {
				t.Errorf("exit code %d, want %d and %q:\n%s", code, tt.code, tt.output, screen)
			}
			if !echoes(t, terminal) {
				t.Error("the terminal was not restored")
			}
		})
	}
}
