package command

import (
	"io"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"
)

func TestPasswordFileIsReadForEachLogin(t *testing.T) {
	// In virtual time, a busy machine cannot make a read time out.
	synctest.Test(t, testPasswordFileIsReadForEachLogin)
}

func testPasswordFileIsReadForEachLogin(t *testing.T) {
	path := tempFile(t, "password", "first\n")
	source := &passwordFile{path: path, read: rereadPasswordFile, last: "first", rejections: rate.Sometimes{Every: 1}}
	write := func(text string) func() error {
		return func() error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	for _, step := range []struct {
		change            func() error
		password, problem string
	}{
		{write("unix\n"), "unix", ""},
		{write("\ufeffwindows \r\n \r\n"), "windows ", ""},
		{write("old mac\r"), "windows ", "control character"},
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

func TestLoginsDoNotWaitForAPasswordFileThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int32
		mended, log := make(chan struct{}), new(output)
		source := &passwordFile{path: "password", last: "old", log: slog.New(slog.NewTextHandler(log, nil))}
		source.read = func(string) (string, error) {
			reads.Add(1)
			<-mended
			return "new", nil
		}
		began := time.Now()
		for range 100 {
			if got := source.Password(); got != "old" {
				t.Errorf("got %q, want the last password", got)
			}
		}
		if waited := time.Since(began); waited != readTimeout {
			t.Errorf("the logins have waited %v in all, want %v", waited, readTimeout)
		}
		if n := reads.Load(); n != 1 {
			t.Errorf("%d reads hang, want 1", n)
		}
		close(mended)
		synctest.Wait()
		source.Rejected() // This is about the last login, for which the read has ended too late.
		if want := "reading password takes over 1s"; !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q: %s", want, log)
		}
		if got := source.Password(); got != "new" {
			t.Errorf("got %q, want the new password once the file can be read", got)
		}
	})
}

func TestRejectionsDoNotPileUpBehindABlockedLog(t *testing.T) {
	reader, writer := io.Pipe()
	defer reader.Close()
	source := &passwordFile{log: slog.New(slog.NewTextHandler(writer, nil)), rejections: rate.Sometimes{Every: 1}}
	go source.Rejected()
	// The rest of that line stays unread.
	if _, err := reader.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	returned := make(chan struct{})
	go func() {
		source.Rejected()
		close(returned)
	}()
	select {
	case <-returned:
	case <-time.After(time.Minute):
		t.Error("a second rejection waits for the log")
	}
}
