package command

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/servershim"
)

const centOSUnit = `[Service]
EnvironmentFile=-etcd.env
ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\"${ETCD_NAME}\" --listen-client-urls=\"${ETCD_LISTEN_CLIENT_URLS}\""
`

// directory holds the text of files by their names. That of --etcd-config is named "given".
type directory map[string]string

// derive returns the configuration that serve would run with, and the warnings that it logs.
func (d directory) derive(t *testing.T, flags ...string) (c servershim.Config, warnings string) {
	t.Chdir(t.TempDir())
	for name, text := range d {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var o serveOptions
	var log strings.Builder
	cmd := &cobra.Command{RunE: func(cmd *cobra.Command, _ []string) error { return o.complete(cmd) }}
	o.register(cmd.Flags())
	cmd.SetArgs(append(flags, "--etcd-config=given"))
	cmd.SetOut(io.Discard)
	cmd.SetErr(&log)
	if err := cmd.Execute(); err != nil {
		t.Fatal(err)
	}
	return o.config, strings.Join(regexp.MustCompile(`WARN.*`).FindAllString(log.String(), -1), "\n")
}

func TestAssumedURLsCauseAWarningThatNamesTheFile(t *testing.T) {
	for name, tt := range map[string]struct {
		files directory
		named string
	}{
		"start script":          {directory{"given": "#!/bin/sh\nexport ETCD_NAME=a\nexec etcd --listen-client-urls http://10.0.0.1:2379"}, "given"},
		"absent file":           {directory{"given": "[Service]\nEnvironment=ETCD_NAME=a\nEnvironmentFile=-etcd.env\nExecStart=/usr/bin/etcd"}, "etcd.env"},
		"only an absent file":   {directory{"given": "[Service]\nEnvironmentFile=-etcd.env"}, "etcd.env"},
		"CentOS without a file": {directory{"given": centOSUnit}, "etcd.env"},
		"only advertised URLs":  {directory{"given": "advertise-client-urls: http://10.0.0.1:2379"}, "given"},
		"only comments":         {directory{"given": "# ETCD_NAME=a"}, "given"},
		"unused variable":       {directory{"given": "ETCD_AUTO_COMPACTION_RETENTION=1"}, "given"},
		"unused flag":           {directory{"given": `DAEMON_ARGS="--auto-compaction-retention=1"`}, "given"},
		"unused in a drop-in":   {directory{"given": "[Service]\nEnvironment=ETCD_AUTO_COMPACTION_RETENTION=1"}, "given"},
		"bare unit":             {directory{"given": "[Service]\nExecStart=/usr/bin/etcd"}, "given"},
		"bare pod":              {directory{"given": "kind: Pod\nspec: {containers: [{name: etcd}]}"}, "given"},
		"overriding YAML":       {directory{"given": "ETCD_CONFIG_FILE=etcd.yaml\nETCD_LISTEN_CLIENT_URLS=http://a:1", "etcd.yaml": "name: a"}, "etcd.yaml"},
		"YAML of comments":      {directory{"given": "ETCD_CONFIG_FILE=etcd.yaml", "etcd.yaml": "# name: a"}, "etcd.yaml"},
	} {
		t.Run(name, func(t *testing.T) {
			c, warnings := tt.files.derive(t)
			if c.EtcdEndpoint != "http://localhost:2379" {
				t.Errorf("the endpoint is %s", c.EtcdEndpoint)
			}
			for _, want := range []string{"assumed", "file=given", tt.named} {
				if !strings.Contains(warnings, want) {
					t.Errorf("the warnings %q lack %q", warnings, want)
				}
			}
		})
	}
}

func TestOnlyBothAddressFlagsReplaceTheAssumedURLs(t *testing.T) {
	for flags, assumed := range map[string]bool{"--listen=:1": true, "--etcd-endpoint=a": true, "--listen=:1 --etcd-endpoint=a": false} {
		if _, warnings := (directory{"given": "name: a"}).derive(t, strings.Fields(flags)...); strings.Contains(warnings, "assumed") != assumed {
			t.Errorf("with %s, the warnings are %q", flags, warnings)
		}
	}
}

func TestFileWithoutEffectCausesAWarningDespiteFlags(t *testing.T) {
	for _, text := range []string{"# name: a", "ETCD_AUTO_COMPACTION_RETENTION=1"} {
		if _, warnings := (directory{"given": text}).derive(t, "--listen=:1", "--etcd-endpoint=a"); !strings.Contains(warnings, "file=given") {
			t.Errorf("%s: the warnings are %q", text, warnings)
		}
	}
}

func TestCentOSUnitIsRead(t *testing.T) {
	for name, unit := range map[string]string{
		"with flags":    centOSUnit,
		"without flags": "[Service]\nEnvironmentFile=-etcd.env\nExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /usr/bin/etcd\"",
	} {
		t.Run(name, func(t *testing.T) {
			c, warnings := directory{"given": unit, "etcd.env": "ETCD_NAME=a\nETCD_LISTEN_CLIENT_URLS=\"http://10.0.0.1:12379\""}.derive(t)
			if c.EtcdEndpoint != "http://10.0.0.1:12379" || c.Listen != "10.0.0.1:2378" || warnings != "" {
				t.Errorf("the endpoint is %s, the address %s, and the warnings are %q", c.EtcdEndpoint, c.Listen, warnings)
			}
		})
	}
}

func TestUnseenSettingsCauseAWarningDespiteFlags(t *testing.T) {
	const unit = "[Service]\nEnvironment=ETCD_NAME=a\nExecStart="
	for text, want := range map[string]string{
		unit + "/opt/etcd-wrapper.sh":                          "wrapper=/opt/etcd-wrapper.sh",
		unit + "/bin/sh -c 'exec etcd.sh'":                     "TLS restrictions",
		unit + "/usr/lib/etcd-wrapper --config-file etcd.yaml": "TLS restrictions",
		unit + "/opt/etcd-v3.5.9-linux-amd64":                  "",

		"kind: Pod\nspec: {containers: [{command: [etcd-wrapper]}]}":                                                       "TLS restrictions",
		"kind: Pod\nmetadata:\n ownerReferences:\n - kind: StatefulSet\nspec: {containers: [{command: [etcd, --name=a]}]}": "",
	} {
		_, warnings := directory{"given": text, "etcd.yaml": "name: a"}.derive(t, "--listen=:1", "--etcd-endpoint=a")
		if !strings.Contains(warnings, want) || want == "" && warnings != "" {
			t.Errorf("%q: the warnings are %q, want %q", text, warnings, want)
		}
	}
}
