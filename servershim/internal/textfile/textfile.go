// Package textfile is for the shim and the command line, and reads small text files.
package textfile

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxSize is the limit of [Read], which is about twenty times the size of a system's CA bundle.
const MaxSize = 4 << 20

// notText holds the characters that a parser would silently take for part of a name, a value or a password.
const notText = "\x00\r\x1a\ufeff"

// File is the content of a file before it is decoded.
type File struct {
	Path string
	Data []byte
}

// Read returns the [File.Text] of a file. Errors name the file.
func Read(path string) (string, error) {
	file, err := Load(path, MaxSize)
	if err != nil {
		return "", err
	}
	return file.Text()
}

// Load reads a file, unless it has more than maxSize bytes. Errors name the file.
func Load(path string, maxSize int) (File, error) {
	file, err := os.Open(path)
	if err != nil {
		return File{}, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, int64(maxSize)+1))
	if err != nil {
		return File{}, err
	}
	if len(data) > maxSize {
		return File{}, fmt.Errorf("%s is larger than %d MiB: check the path", path, maxSize>>20)
	}
	return File{Path: path, Data: data}, nil
}

// Text returns the text, with "\n" as the line ending. The file is in UTF-8, or has a byte order mark that says it is in UTF-16.
func (f File) Text() (string, error) {
	data, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), f.Data)
	if err != nil {
		return "", fmt.Errorf("%s: %w", f.Path, err)
	}
	text := strings.ReplaceAll(string(data), "\r\n", "\n")
	if i := strings.IndexAny(text, notText); i >= 0 {
		return "", fmt.Errorf("%s: line %d has a control character or a stray byte order mark: want UTF-8 text with Unix or Windows line endings",
			f.Path, strings.Count(text[:i], "\n")+1)
	}
	return text, nil
}
