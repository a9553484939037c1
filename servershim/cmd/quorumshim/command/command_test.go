package command

import (
	"io"
	"strings"
	"testing"
)

func TestBadInput(t *testing.T) {
	for args, want := range map[string]string{
		"status --endpoints=":                                                    "--endpoints is empty",
		"status --endpoints 127.0.0.1:":                                          `"127.0.0.1:": the port is not a number`,
		"status --endpoints 127.0.0.1:99999":                                     `"127.0.0.1:99999": the port is not a number`,
		"status --endpoints 127.0.0.1:1 -w xml":                                  "--write-out xml: want table or json",
		"status --without a --endpoints 127.0.0.1:1":                             "cannot list the members at 127.0.0.1:1: nothing listens there",
		"status --endpoints 127.0.0.1:1 --without=":                              "cannot list the members at 127.0.0.1:1",
		"status --command-timeout 0":                                             "--command-timeout 0s: want more than 0",
		"status --user root":                                                     "--user root: want name:password",
		"status --endpoints 127.0.0.1:1 --dial-timeout 0":                        "--dial-timeout 0s: want more than 0",
		"status --endpoints 127.0.0.1:1 --shim-port x":                           `--shim-port "x": want a number`,
		"status --endpoints 127.0.0.1:1 --user :secret":                          "the name before the colon is empty",
		"status --endpoints 127.0.0.1:1 --user a --password b --password-file c": "use one of them",
		"serve --election-timeout soon":                                          "--election-timeout soon: want",
		"serve --etcd-config no.yaml":                                            "--etcd-config: open no.yaml",
		"drain":                                                                  "name the member",
		"drain a true":                                                           `"true": name one member, and write -- before the command`,
		"drain a -- no-such-command":                                             "no-such-command",
		"drain a --drain-time -1s":                                               "--drain-time -1s: want 0 or more",
		"serve --etcd-endpoint a:1,b:1":                                          "a:1,b:1: want one host and port",
		"serve --etcd-endpoint ftp://a:1":                                        "not http, https, unix or unixs",
		"serve --listen 127.0.0.1:99999":                                         "--listen: ",
		"serve --listen 127.0.0.1:0 --drain-time -1s":                            "--drain-time -1s: want 0 or more",
		"serve --trusted-ca-file ca.pem":                                         "needs both --cert-file and --key-file",
		"serve --cert-file no.pem --key-file no.pem":                             "no.pem",
		"serve --election-timeout 5":                                             "--election-timeout 5: want etcd's value, in milliseconds",
		"serve --log-format xml":                                                 "--log-format xml: want text or json",
		"serve there":                                                            `unexpected argument "there": name members with --etcd-endpoint`,
		"status a:2379":                                                          `unexpected argument "a:2379": name members with --endpoints`,
	} {
		cmd := newCommandWithLongTimeouts(t)
		cmd.SetArgs(strings.Fields(args))
		cmd.SetIn(strings.NewReader(""))
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("quorumshim %s: %v, want %q", args, err, want)
		}
	}
}
