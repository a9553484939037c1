package command

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// In these tests "|" separates arguments, so that one can contain a space. expectExit fails if the output has "secret".

// confineCommands replaces the default addresses with those of a member of the test. A server that accepts bad input then
// exits, because it cannot listen there.
func confineCommands(t *testing.T) {
	address := startLoginMember(t, 1).address
	for _, flag := range []string{"endpoints", "etcd-endpoint", "listen", "listen-addr"} {
		t.Setenv(ownEnvironment.variable(flag), address)
	}
	t.Setenv("QUORUMSHIM_SHIM_PORT", testport.Free(t))
}

func TestMistypedLoginShowsNoPassword(t *testing.T) {
	confineCommands(t)
	for mistake, want := range map[string]string{
		"-password=secret":                   "write two dashes, as in --password",
		"-user=root:secret":                  "write two dashes, as in --user",
		"-psecret":                           "unknown flag with one dash",
		"--user|root|-secret":                "unknown flag with one dash",
		"--pasword=secret":                   "unknown flag: --pasword",
		"--password:secret":                  "unknown flag: --password...",
		"--passwordsecret":                   "unknown flag: --password...",
		"--user root:secret":                 "unknown flag: --user...",
		"---password=secret":                 "unknown flag: ---password...",
		"--user|root|secret":                 "not shown",
		"--user|root|--password|half|secret": "not shown",
		"--password=|secret":                 "not shown",
		"user|root|secret":                   "not shown",
		"password=secret":                    "not shown",
		"—password=secret":                   "not shown",
		"https://root:secret@a.invalid":      "not shown",
		"--dial-timeout|--password=secret":   "--dial-timeout: want a duration",
		"--cacert|--user=root:secret":        "--cacert: another flag or variable",
		"--cacert|'--user=root:secret'":      "--cacert: another flag or variable",
		"--user|root:secret\r":               "--user: the value has a line ending",
		"--cacert|--password|secret":         "--cacert: another flag or variable",
		"--user|--password=secret":           "--user: another flag or variable",
		"--user=root --password secret":      "--user: another flag or variable",
		"--cert=https://root:secret@a/c.pem": "--cert: it takes no user",
		"--user|root|--password-file|secret": "--password-file: there is no such file",
	} {
		for _, command := range []string{"serve", "gateway", "status", "drain|m1"} {
			expectExit(t, exitBadInput, regexp.QuoteMeta(want), strings.Split(command+"|"+mistake, "|")...)
		}
	}
}

func TestMisplacedPasswordIsNotShown(t *testing.T) {
	confineCommands(t)
	for line, want := range map[string]string{
		"-password=secret|serve":                                 "write two dashes",
		"--user|root|secret|status":                              "unknown command",
		"serve --password=secret":                                "unknown command",
		"serv|--password=secret":                                 `unknown command "serv"`,
		"version|root:secret":                                    "not shown",
		"version|-password=secret":                               "unknown flag with one dash",
		"systemd-linger|-password=secret":                        "unknown flag with one dash",
		"status|-x":                                              "unknown flag: -x",
		"serve|--log-level|secret":                               "--log-level: want debug, info, warn or error",
		"gateway|--grpc=secret":                                  "--grpc: want true or false",
		"gateway|--max-connections|root:secret":                  "--max-connections: want a whole number",
		"gateway|--listen-addr|root:secret@127.0.0.1:0":          "--listen-addr: it takes no user",
		"gateway|--metrics-listen|http://root:secret@localhost":  "--metrics-listen: it takes no user",
		"gateway|--discovery-srv|root:secret@no-such.invalid":    "--discovery-srv: it takes no user",
		"serve|--listen|127.0.0.1:0,root:secret@127.0.0.1:0":     "--listen: it takes no user",
		"serve|--peer-shims|http://root:secret,half@a.invalid":   "--peer-shims: it takes no user",
		"serve|--etcd-endpoint|http://root:a@secret/b@a.invalid": "not shown",
		"status|--endpoints|a.invalid --user root:secret":        "--endpoints: another flag or variable",
		"status|--user|root secret":                              "--user root ...: want name:password",
		"status|--user|root secret|--password|wrong":             "--user root ...: wrong user or password",
		"status|--without|http://root:secret@other":              "the cluster has last",
		"drain|secret":                                           "the cluster has last",
		"drain|m1|--|etcdctl --user root:secret defrag":          "not shown",
		"drain|m1|--|ETCDCTL_PASSWORD=secret|etcdctl":            "not shown",
	} {
		expectExit(t, exitBadInput, regexp.QuoteMeta(want), strings.Split(line, "|")...)
	}
}

// systemd reads a whole line of an environment file as one value.
func TestVariableThatHasSwallowedAPasswordIsNotShown(t *testing.T) {
	for variable, want := range map[string]string{
		"QUORUMSHIM_DIAL_TIMEOUT": "QUORUMSHIM_DIAL_TIMEOUT: want a duration",
		"QUORUMSHIM_USER":         "QUORUMSHIM_USER: another flag or variable",
		"QUORUMSHIM_CACERT":       "QUORUMSHIM_CACERT: another flag or variable",
	} {
		t.Run(variable, func(t *testing.T) {
			confineCommands(t)
			t.Setenv(variable, "1s QUORUMSHIM_PASSWORD=secret")
			expectExit(t, exitBadInput, want, "status")
		})
	}
}

func TestPasswordMayLookLikeAFlagOrURL(t *testing.T) {
	confineCommands(t)
	for _, login := range []string{"--password|--user=a://b@c|--user|root", "--user|root:a --password=a://b@c"} {
		expectExit(t, exitBadInput, "wrong user or password", strings.Split("status|"+login, "|")...)
	}
}
