package etcdconfig

import (
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// equivalentFiles all say the same.
var equivalentFiles = []string{
	"# ETCD_NAME=old\nlisten-client-urls: https://a:1,https://b:1\nelection-timeout: 5000\nclient-transport-security:\n  client-cert-auth: true\n  key-file:\n",
	`{"listen-client-urls": "https://a:1,https://b:1", "election-timeout": 5000, "client-transport-security": {"client-cert-auth": true}}`,
	"ETCD_LISTEN_CLIENT_URLS=https://a:1,https://b:1\nETCD_ELECTION_TIMEOUT=1\nETCD_ELECTION_TIMEOUT=5000\nETCD_CLIENT_CERT_AUTH=true",
	"[Member]\n; it's a comment\n ETCD_LISTEN_CLIENT_URLS = \"https://a:1,\\\nhttps://b:1\" \nETCD_ELECTION_TIMEOUT=5000 # it's slow\nETCD_CLIENT_CERT_AUTH='true'\n",
	"A=a\nB='b'\nexport ETCD_LISTEN_CLIENT_URLS=\"https://${A}:1\",\\\nhttps://$B:1\nexport ETCD_ELECTION_TIMEOUT=5000\nexport ETCD_CLIENT_CERT_AUTH=true\n",
	"DAEMON_ARGS=\"--listen-client-urls https://a:1,https://b:1\n --client-cert-auth --election-timeout=5000\"\n",
	`ETCD_ARGS="--listen-client-urls 'https://a:1,https://b:1' --client-cert-auth --election-timeout=5000"`,
	"ETCD_OPTS=--listen-client-urls=https://a:1,https://b:1 --client-cert-auth --election-timeout\u00a05000",
	"OPTIONS=--listen-client-urls=https://a:1,https://b:1\nETCD_EXTRA_FLAGS='-client-cert-auth -election-timeout 5000'",
	"x: &urls https://a:1,https://b:1\nlisten-client-urls: *urls\nelection-timeout: 5000\nclient-transport-security: {client-cert-auth: yes}",
	`[Service]
Environment="ETCD_LISTEN_CLIENT_URLS=https://a:1,https://b:1" \
  ETCD_ELECTION_TIMEOUT=5000
Environment="ETCD_ARGS=--client-cert-auth"`,
	`[Service]
Environment=A=a "REST=--election-timeout 5000"
ExecStart=/usr/bin/etcd --listen-client-urls https://${A}:1,https://b:1 \
# It's off: --name=old
  --client-cert-auth $UNSET $REST`,
	`apiVersion: v1
kind: Pod
spec:
  containers:
  - {name: backup, args: [--election-timeout=1]}
  - name: etcd
    command:
    - etcd
    - --listen-client-urls=https://$(A):1,https://b:1
    args: [--client-cert-auth=true]
    env: [{name: A, value: a}, {name: ETCD_ELECTION_TIMEOUT, value: "5000"}]`,
}

func writeFile(t *testing.T, path, text string) string {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func toUTF16(text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = append(data, byte(unit), byte(unit>>8))
	}
	return string(data)
}

func TestFormatsAndEncodingsAgree(t *testing.T) {
	want := Config{ListenClientURLs: "https://a:1,https://b:1", ElectionTimeout: "5000", Security: Security{ClientCertAuth: "true"}}
	path := filepath.Join(t.TempDir(), "etcd.conf")
	for _, text := range equivalentFiles {
		windows := "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
		for _, saved := range []string{text, windows, toUTF16(windows)} {
			if got, err := Load(writeFile(t, path, saved)); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%q: got %+v, %v", saved, got, err)
			}
		}
	}
}

func TestUnusableFileIsExplained(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etcd.conf")
	for text, want := range map[string]string{
		"":                             "no etcd settings",
		"kind: Pod\n":                  "no etcd settings",
		"secret":                       "neither etcd's YAML nor",
		"name: a\n\tdata-dir: b":       "line 2",
		"ETCD_CONFIG_FILE=etcd.conf":   "neither etcd's YAML nor",
		"\nETCD_ROOT_PASSWORD='secret": "line 2: a quote is not closed",
		"ETCD_A=\"a\nETCD_B=b\"":       "line 1: a quote is not closed",
		toUTF16("ETCD_NAME=a"):         "want UTF-8 text",
		strings.Repeat("#", 5<<20):     "larger than 4 MiB",
		strings.Repeat("ETCD_A=$ETCD_A$ETCD_A\n", 99): "expand to more than 1 MiB",

		"apiVersion: v1\ncurrent-context: secret":                      "no etcd settings",
		"name: shop\nservices: {etcd: {image: secret}}":                "a Compose file: give --etcd-endpoint",
		"kind: Service\n---\nkind: StatefulSet":                        "a Kubernetes workload",
		"kind: StatefulSet\nscript: |\n  export ETCD_NAME=a":           "a Kubernetes workload",
		`{"items": [{"kind": "Deployment"}]}`:                          "a Kubernetes workload",
		"kind: Pod\nspec: {containers: [{name: web, args: [secret]}]}": "no etcd settings",

		"[Service]\nNice=1":                   "no etcd settings",
		"[Service]\nEnvironment=A=secret":     "no etcd settings",
		"[Service]\nEnvironment='A=secret":    "a quote is not closed",
		"[Service]\nEnvironmentFile=/missing": "/missing",
		"[Service]\nEnvironmentFile=-/%m":     "specifier",
		"[Service]\nExecStart=sh -c secret":   "runs sh",
		"ETCD_NAME=a\nETCD_ARGS=(--a\n--b)":   "ETCD_ARGS",
		"name: [secret]":                      "name of type string",
		"name: a\nb: &b [*b]":                 "contains itself",
		"auto-compaction-retention: 1":        "no etcd settings",

		"kind: Pod\nspec: {containers: [{envFrom: [{}]}]}": "envFrom",
		"kind: Pod\nspec: {containers: [{command: [sh]}]}": "runs sh",
	} {
		_, err := Load(writeFile(t, path, text))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%.50q: %v, want %q", text, err, want)
		}
	}
}

func TestConfigFileVariableOverridesTheOthers(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "etcd.yaml"), "client-transport-security: {cert-file: server.pem}")
	got, err := Load(writeFile(t, filepath.Join(dir, "etcd.env"), "ETCD_ELECTION_TIMEOUT=5000\nETCD_CONFIG_FILE=etcd.yaml"))
	if want := (Config{Origin: Origin{ConfigFile: filepath.Join(dir, "etcd.yaml")}, Security: Security{CertFile: filepath.Join(dir, "server.pem")}}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestCommentedOutFileMeansDefaults(t *testing.T) {
	if got, err := parse("## Options of etcd\n\n# election-timeout: 5000\n"); err != nil || !reflect.DeepEqual(got, Config{}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range slices.Concat(equivalentFiles, wrappedFiles) {
		f.Add(text)
	}
	f.Add("auto-compaction-retention: 1")
	f.Add("ETCD_LISTEN_CLIENT_URLS=http://localhost:1,https://[::1]:2,unix:///a,https://10.0.0.1:3,http://0.0.0.0:4")
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parse(text); err == nil {
			checkAddresses(t, c)
		}
	})
}

// checkAddresses holds the rules for the addresses that follow from any accepted file.
func checkAddresses(t *testing.T, c Config) {
	c.Security = Security{} // The fuzzer must not choose files to open.
	member, err := c.Endpoint()
	list, leftOut, shimErr := c.ShimListen(Transports{TLS: c.ServesTLS(), PlainText: true})
	if (err == nil) != (shimErr == nil) || isWildcard(member) {
		t.Errorf("%+v gives the endpoint %v, %v; the shim address: %v", c, member, err, shimErr)
	}
	if (c.ListenClientURLs == "") != (c.AssumedURL() != "") {
		t.Errorf("%+v assumes %q", c, c.AssumedURL())
	}
	if list == "" {
		return
	}
	var addresses []shimAddress
	for i, entry := range strings.Split(list, ",") {
		entry, plainText := strings.CutPrefix(entry, "http://")
		host, port, err := net.SplitHostPort(entry)
		address := shimAddress{host: host, tls: c.ServesTLS() && !plainText}
		if err != nil || port != "2378" || plainText && i == 0 || slices.ContainsFunc(addresses, address.isWithin) {
			t.Errorf("%q has a malformed or repeated entry: %v", list, err)
		}
		addresses = append(addresses, address)
	}
	listeners, _ := c.clientListeners()
	for _, listener := range listeners {
		served := !listener.IsSocket() && slices.ContainsFunc(addresses, func(a shimAddress) bool {
			return a.tls == usesTLS(listener) && shimAddressOf(listener).isWithin(a)
		})
		if !served && !slices.Contains(leftOut, listener) {
			t.Errorf("%s is neither served by %q nor reported", listener, list)
		}
	}
}

func FuzzQuotedValue(f *testing.F) {
	f.Add(`a "b" \ #c $d 'e'`)
	f.Fuzz(func(t *testing.T, value string) {
		quoted := "'" + strings.ReplaceAll(value, "'", `'"'"'`) + "'"
		c, err := parseEnvironment("ETCD_KEY_FILE=" + quoted + " # comment\nETCD_CERT_FILE=next")
		if err != nil && strings.Contains(value, "\n") {
			return // A later line may look like an assignment.
		}
		if want := (Security{KeyFile: strings.TrimSpace(value), CertFile: "next"}); !reflect.DeepEqual(c.Security, want) {
			t.Errorf("%q is read as %+v, %v", value, c.Security, err)
		}
	})
}
