package etcdconfig

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
)

func TestDropInExtendsThePackagedUnit(t *testing.T) {
	defer func(dirs []string) { unitDirs = dirs }(unitDirs)
	unitDirs = []string{t.TempDir(), t.TempDir()}
	dropIns := filepath.Join(unitDirs[1], "etcd.service.d")
	if err := os.Mkdir(dropIns, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{
		writeFile(t, filepath.Join(unitDirs[0], "etcd.service"), "[Service]\nExecStart=etcd --name=a"),
		writeFile(t, filepath.Join(dropIns, "tls.conf"), "[Service]\nEnvironment=ETCD_TLS_MIN_VERSION=TLS1.3"),
	} {
		if got, err := Load(path); err != nil || got.Name != "a" || got.TLSMinVersion != "TLS1.3" {
			t.Errorf("%s: got %+v, %v", path, got, err)
		}
	}
}

func FuzzUnit(f *testing.F) {
	for _, text := range slices.Concat(equivalentFiles, wrappedFiles) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s := make(service)
		if s.add("etcd", text) != nil {
			return
		}
		delete(s, environmentFile) // The fuzzer must not choose files to open.
		if c, err := s.config(); err == nil {
			checkAddresses(t, c)
		}
	})
}

func TestUnitIsReadWithItsDropInsAndEnvironmentFiles(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Mkdir("etcd.service.d", 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, "etcd.env", "ETCD_ELECTION_TIMEOUT=5000\nMORE=--key-file '\"/a b\"'\nETCD_ARGS=--name=unused")
	origin := Origin{workingDir: "/srv", AbsentFiles: []string{dir + "/missing"}}
	want := Config{Origin: origin, Name: "100%", ElectionTimeout: "5000", Security: Security{CertFile: filepath.Join("/srv", "new"), KeyFile: "/a b"}}
	for _, path := range []string{
		writeFile(t, "etcd.service", "[Service]\nEnvironmentFile="+dir+"/%p.env\nEnvironmentFile=-"+dir+"/missing\nExecStart=/bin/etcd --data-dir=old"),
		writeFile(t, "etcd.service.d/1.conf", "[Service]\nEnvironment=ETCD_ELECTION_TIMEOUT=1 ETCD_CERT_FILE=old\nWorkingDirectory=/srv"),
		writeFile(t, "etcd.service.d/2.conf", "[Service]\nEnvironment=ETCD_CERT_FILE=new ETCD_NAME=100%%\nExecStart=\nExecStart=/bin/etcd $MORE"),
	} {
		if got, err := Load(path); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", path, got, err)
		}
	}
}
