package etcdconfig

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// wrappedFiles say the same as equivalentFiles, but start etcd through a shell or env.
var wrappedFiles = []string{
	`[Service]
Environment=URLS=https://a:1,https://b:1 ETCD_ELECTION_TIMEOUT=5000
ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd \
  --listen-client-urls=\"${URLS}\" --client-cert-auth"`,
	`[Service]
Environment=A=a "REST=--election-timeout 5000" ETCD_CLIENT_CERT_AUTH=false
ExecStart=-/bin/sh -ec 'ETCD_CLIENT_CERT_AUTH=true exec etcd --listen-client-urls https://$${A}:1,https://b:1 $$REST >>/var/log/etcd 2>&1'`,
	`[Service]
ExecStart=/usr/bin/env ETCD_ELECTION_TIMEOUT=5000 etcd --listen-client-urls=https://a:1,https://b:1 --client-cert-auth`,
	`[Service]
ExecStart=/usr/bin/env bash -e -c "exec env N=$(getconf _NPROCESSORS_ONLN) ETCD_ELECTION_TIMEOUT=5000 etcd --listen-client-urls=https://a:1,https://b:1 --client-cert-auth"`,
	`kind: Pod
spec:
  containers:
  - command: [/bin/sh, -c]
    args:
    - |
      # It's the only command.
      exec etcd --listen-client-urls "https://$A:1,https://$(B):1" \
        --election-timeout 5000 --client-cert-auth # --name=old
    env: [{name: A, value: a}, {name: B, value: b}]`,
}

func TestWrappedCommandIsRead(t *testing.T) {
	want := Config{ListenClientURLs: "https://a:1,https://b:1", ElectionTimeout: "5000", Security: Security{ClientCertAuth: "true"}}
	for _, text := range wrappedFiles {
		if got, err := Load(writeFile(t, filepath.Join(t.TempDir(), "etcd"), text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s\ngot %+v, %v", text, got, err)
		}
	}
}

// loadScript reads a pod whose shell runs the script.
func loadScript(t *testing.T, script string) (Config, error) {
	const pod = "kind: Pod\nspec: {containers: [{command: [sh, -c, %q], env: [{name: A, value: 'a b'}, {name: OPTS, value: '--name  c'}]}]}"
	return Load(writeFile(t, filepath.Join(t.TempDir(), "etcd.yaml"), fmt.Sprintf(pod, script)))
}

func TestScriptThatCanHideSettingsIsRefused(t *testing.T) {
	for _, script := range []string{
		". /etc/secret; exec etcd", "cd /secret && etcd", "etcd | secret", "etcd &", "(etcd)", "export A=secret\netcd", "etcd\netcd",
		"etcd $(cat secret)", "etcd `cat secret`", `etcd "$(cat secret)"`, "etcd ${A:-secret}", "etcd <<secret", "etcd 'secret",
		"env -i etcd", "docker run etcd", "sh -c etcd", "A=secret", "exec", "",
	} {
		_, err := loadScript(t, script)
		if err == nil || !strings.Contains(err.Error(), "give etcd's YAML or environment file") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", script, err)
		}
	}
}

func TestValueThatOnlyTheShellKnowsIsNamed(t *testing.T) {
	for _, host := range []string{"$(hostname)", "`hostname`", "$POD_IP", "${IP:-a}"} {
		c, err := loadScript(t, "etcd --listen-client-urls=http://"+host+":2379")
		if err == nil {
			_, err = c.Endpoint()
		}
		if err == nil || !strings.Contains(err.Error(), host) {
			t.Errorf("%s: %v", host, err)
		}
	}
}

func FuzzScript(f *testing.F) {
	f.Add(`A=$(nproc) exec etcd --name="\$a $A" $A 'b' >log 2>&1 # c`)
	f.Fuzz(func(t *testing.T, script string) {
		p := newProcess()
		p.assign("A=a b")
		if p.runScript(script) == nil && slices.ContainsFunc(p.arguments, isComputed) {
			t.Errorf("%q is accepted with the arguments %q", script, p.arguments)
		}
		if strings.Contains(script, "\x00") {
			return // No file that Load accepts has this byte.
		}
		// However a value is written, quoting it must keep it in one argument.
		quoted := "'" + strings.ReplaceAll(script, "'", `'\''`) + "'"
		if err := p.runScript("etcd --name=" + quoted); err != nil || !slices.Equal(p.arguments, []string{"--name=" + script}) {
			t.Errorf("%s is read as %q, %v", quoted, p.arguments, err)
		}
	})
}
