package command

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	"golang.org/x/time/rate"
)

func TestPasswordFileIsReadForEachLogin(t *testing.T) {
	path := tempFile(t, "password", "first\n")
	source := &passwordFile{path: path, last: "first", rejections: rate.Sometimes{Every: 1}}
	write := func(text string) func() error {
		return func() error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	for _, step := range []struct {
		change            func() error
		password, problem string
	}{
		{write("unix\n"), "unix", ""},
		{write("\ufeffwindows \r\n \r\n"), "windows ", ""},
		{write("old mac\r"), "old mac", ""},
		{write("\xff\xfeu\x001\x006\x00\r\x00\n\x00"), "u16", ""},
		{write("bare"), "bare", ""},
		{write("\r\n"), "bare", "is empty"},
		{write("two\nlines\n"), "bare", "has several lines"},
		{write("latin\xe9"), "bare", "is not UTF-8"},
		{func() error { return os.Remove(path) }, "bare", "open"},
		{func() error { return os.Mkdir(path, 0o700) }, "bare", "is not a regular file"},
		{func() error { return os.Remove(path) }, "bare", "open"},
		{write("back\n"), "back", ""},
	} {
		if err := step.change(); err != nil {
			t.Fatal(err)
		}
		log := new(output)
		source.log = slog.New(slog.NewTextHandler(log, nil))
		if got := source.Password(); got != step.password {
			t.Errorf("got %q, want %q", got, step.password)
		}
		source.Rejected()
		_, detail, hasDetail := strings.Cut(log.String(), "the last password was used")
		if !strings.Contains(log.String(), "password_file=") || hasDetail != (step.problem != "") || !strings.Contains(detail, step.problem) {
			t.Errorf("want the file and the problem %q: %s", step.problem, log)
		}
	}
}
