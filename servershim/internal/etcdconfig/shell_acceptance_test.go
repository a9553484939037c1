//go:build acceptance

package etcdconfig

import (
	"os"
	"os/exec"
	"testing"
)

// This test starts child processes.

func TestScriptIsReadAsByARealShell(t *testing.T) {
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip(err)
	}
	t.Chdir(t.TempDir())
	const printsItsName = "#!/bin/sh\nname=$ETCD_NAME\nwhile [ $# -gt 0 ]; do [ \"$1\" = --name ] && name=$2; shift; done\nprintf %s \"$name\" > name\n"
	if err := os.WriteFile("etcd", []byte(printsItsName), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, script := range []string{
		`./etcd --name "$A"`, `./etcd --name $A`, `./etcd --name '$A'`, `./etcd --name \$A\ \"`, `./etcd --name "\$A \a \" \\"`,
		`./etcd $OPTS`, `./etcd --name x"${A}"'y'#z`, `./etcd --name ""`, `./etcd --name "a;b|c"`, "./etcd --name a\\\nb",
		`./etcd --name 2>/dev/null a`, `./etcd --name a>/dev/null`, `./etcd --name a$`,
		`ETCD_NAME=$A ./etcd`, `A=new ./etcd --name "$A"`, `A=new ETCD_NAME=$A ./etcd`, `ETCD_NAME=a env ETCD_NAME=b ./etcd`,
	} {
		cmd := exec.Command(shell, "-c", script)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "A=a b", "OPTS=--name  c"}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		want, err := os.ReadFile("name")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := loadScript(t, script); err != nil || got.Name != string(want) {
			t.Errorf("%s: the name is %q, %v; want %q", script, got.Name, err, want)
		}
	}
}
