package connect

import (
	"crypto/tls"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

func replace(t *testing.T, path string, data []byte) {
	err := os.WriteFile(path, data, 0o600)
	if err != nil {
		t.Fatal(err)
	}
}

func mustHandshakeConfig(t *testing.T, s Source) *tls.Config {
	t.Helper()
	config, err := s.handshakeConfig(nil)
	if err != nil {
		t.Fatal(err)
	}
	return config
}

func TestLastGoodFilesOutlastARenewal(t *testing.T) {
	old := issue(t, 100*day)
	next := issue(t, 200*day)
	for name, damage := range map[string]func(Files) (path string){
		"empty certificate": func(f Files) string { replace(t, f.Cert, nil); return f.Cert },
		"empty key":         func(f Files) string { replace(t, f.Key, nil); return f.Key },
		"empty CA":          func(f Files) string { replace(t, f.CA, nil); return f.CA },
		"new certificate":   func(f Files) string { replace(t, f.Cert, next.CertPEM); return f.Cert },
		"new key":           func(f Files) string { replace(t, f.Key, next.KeyPEM); return f.Key },
		"half a bundle":     func(f Files) string { replace(t, f.CA, append(next.CertPEM, old.CertPEM[:200]...)); return f.CA },
		"missing key":       func(f Files) string { os.Remove(f.Key); return f.Key },
	} {
		t.Run(name, func(t *testing.T) {
			files := Files{CA: save(t, string(old.CertPEM)), Cert: save(t, string(old.CertPEM)), Key: save(t, string(old.KeyPEM))}
			source := files.ForServer("")
			before := mustHandshakeConfig(t, source)

			damaged := damage(files)
			during := mustHandshakeConfig(t, source)
			if !during.Certificates[0].Leaf.Equal(old.Cert) || !during.ClientCAs.Equal(before.ClientCAs) {
				t.Error("the last good files are not in use")
			}
			expectWarning(t, Sources{source}.inspect(time.Now()), healthsvc.CauseCertificateFile, damaged)

			replace(t, files.CA, next.CertPEM)
			replace(t, files.Cert, next.CertPEM)
			replace(t, files.Key, next.KeyPEM)
			after := mustHandshakeConfig(t, source)
			if !after.Certificates[0].Leaf.Equal(next.Cert) || after.ClientCAs.Equal(before.ClientCAs) {
				t.Error("the renewed files are not in use")
			}
			expectNoWarning(t, Sources{source}.inspect(time.Now()))
		})
	}
}

func TestBurstParsesEachContentOnce(t *testing.T) {
	var parses atomic.Int32
	parse := func(files []textfile.File) (*string, error) {
		parses.Add(1)
		if len(files[0].Data) == 0 {
			return nil, errors.New("empty")
		}
		return new(string(files[0].Data)), nil
	}
	path := save(t, "")
	r := format[string]{parse: parse, maxSize: 10}.at(path)
	for i, content := range []string{"good", ""} {
		replace(t, path, []byte(content))
		var burst sync.WaitGroup
		for range 50 {
			burst.Go(func() { _ = r.reload() })
		}
		burst.Wait()
		if int(parses.Load()) != i+1 || *r.lastGood() != "good" {
			t.Errorf("after %q, there were %d parses, and the value is %q", content, parses.Load(), *r.lastGood())
		}
	}
}
