package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func read(t *testing.T, contents string) (string, error) {
	path := filepath.Join(t.TempDir(), "file.txt")
	if err := os.WriteFile(path, []byte(contents), 0o600); err != nil {
		t.Fatal(err)
	}
	return Read(path)
}

func TestByteOrderMarkAndWindowsLineEndingsChangeNothing(t *testing.T) {
	for _, contents := range []string{"a\n", "a\r\n", "\ufeffa\r\n", "\xff\xfea\x00\r\x00\n\x00", "\xfe\xff\x00a\x00\n"} {
		if got, err := read(t, contents); got != "a\n" || err != nil {
			t.Errorf("%q is read as %q, %v", contents, got, err)
		}
	}
}

func TestOtherSpellingsAreRefused(t *testing.T) {
	for _, second := range []string{"b\rc", "b\r\r\n", "b\x00", "\ufeffb", "\x1a"} {
		if _, err := read(t, "a\n"+second); err == nil || !strings.Contains(err.Error(), "file.txt: line 2 has a control character") {
			t.Errorf("%q: %v", second, err)
		}
	}
}
