// Package textfile is for the shim and the command line, and reads small text files in the same way whichever editor
// has saved them.
package textfile

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxSize is about twenty times the size of a system's CA bundle.
const maxSize = 4 << 20

// Concatenated files have byte order marks in the middle, and DOS tools append Ctrl-Z.
var normalizer = strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n", "\ufeff", "", "\x1a", "")

// Read returns the text of a UTF-8 or UTF-16 file, without byte order marks and with "\n" as the
// line ending. Its errors name the file.
func Read(path string) (string, error) {
	data, err := ReadBytes(path)
	return Decode(data), err
}

// ReadBytes is like [os.ReadFile], but refuses a file of more than 4 MiB.
func ReadBytes(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if len(data) > maxSize {
		return nil, fmt.Errorf("%s is larger than %d MiB: check the path", path, maxSize>>20)
	}
	return data, err
}

// Decode converts the contents of a file as [Read] does.
func Decode(data []byte) string {
	if decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data); err == nil {
		data = decoded
	}
	return normalizer.Replace(string(data))
}
