package command

// Names, versions and errors come from members and shims. The functions here keep such text from starting a line, shifting a
// column or controlling the terminal.

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/spf13/cobra"
)

// printable writes invisible characters and invalid UTF-8 as Go does in a string literal, such as \n and \x1b.
func printable(text string) string {
	var result strings.Builder
	for _, character := range strings.Split(text, "") {
		if character == `"` || character == `\` {
			result.WriteString(character)
			continue
		}
		quoted := strconv.QuoteToGraphic(character)
		result.WriteString(quoted[1 : len(quoted)-1])
	}
	return result.String()
}

// printableJSON escapes the invisible characters that encoding/json leaves as they are, such as U+009B, which begins an
// escape sequence. The decoded values stay the same.
func printableJSON(encoded string) string {
	var result strings.Builder
	for _, r := range encoded {
		if r == '\n' || unicode.IsGraphic(r) {
			result.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&result, `\u%04x`, unit)
		}
	}
	return result.String()
}

// printableLines takes each write as one line, and makes it printable.
type printableLines struct{ out io.Writer }

func (p printableLines) Write(line []byte) (int, error) {
	if _, err := fmt.Fprintln(p.out, printable(strings.TrimSuffix(string(line), "\n"))); err != nil {
		return 0, err
	}
	return len(line), nil
}

// printableError is an error whose text is one printable line.
type printableError struct{ cause error }

func (e printableError) Error() string { return printable(e.cause.Error()) }

func (e printableError) Unwrap() error { return e.cause }

type runFunc = func(cmd *cobra.Command, args []string) error

// withPrintableError is for the commands whose errors quote members.
func withPrintableError(run runFunc) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		if err := run(cmd, args); err != nil {
			return printableError{err}
		}
		return nil
	}
}
