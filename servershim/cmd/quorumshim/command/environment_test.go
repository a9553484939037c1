package command

import (
	"cmp"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// childVariable makes the test program act as quorumshim.
const childVariable = "QUORUMWISE_ACT_AS_QUORUMSHIM"

// The tests must not pick up the cluster, the credentials, the proxy or systemd's sockets in the developer's shell.
func init() {
	if os.Getenv(childVariable) != "" {
		return // Its parent has removed those, and a test may have set others.
	}
	foreign := regexp.MustCompile(`^(ETCDCTL_|QUORUMSHIM_|LISTEN_|NOTIFY_SOCKET$|(?i:https?_proxy)$)`)
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); foreign.MatchString(name) {
			os.Unsetenv(name)
		}
	}
}

// setVariables takes space-separated assignments.
func setVariables(t *testing.T, assignments string) {
	for assignment := range strings.SplitSeq(assignments, " ") {
		if name, value, ok := strings.Cut(assignment, "="); ok {
			t.Setenv(name, value)
		}
	}
}

func TestFlagsFromTheEnvironment(t *testing.T) {
	for _, tt := range []struct{ variables, command, flag, want string }{
		{"ETCDCTL_ENDPOINTS=a:1", "status", "endpoints", "[a:1]"},
		{"ETCDCTL_ENDPOINTS=a:1 QUORUMSHIM_ENDPOINTS=b:1", "drain", "endpoints", "[b:1]"},
		{"ETCDCTL_ENDPOINTS=a:1 QUORUMSHIM_ENDPOINTS=b:1", "drain --endpoints c:1", "endpoints", "[c:1]"},
		{"ETCDCTL_CACERT=ca.pem", "drain", "cacert", "ca.pem"},
		{"ETCDCTL_CACERT=ca.pem", "status --endpoints http://a:1", "cacert", ""},
		{"ETCDCTL_CACERT=ca.pem ETCDCTL_USER=root:secret", "status --endpoints http://a:1", "user", ""},
		{"ETCDCTL_ENDPOINTS=https://b:1 ETCDCTL_PASSWORD=secret", "status --endpoints http://a:1", "password", ""},
		{"ETCDCTL_ENDPOINTS=b:1 ETCDCTL_PASSWORD=secret", "status --endpoints http://a:1", "password", "secret"},
		{"ETCDCTL_DIAL_TIMEOUT=3s", "status", "dial-timeout", "3s"},
		{"ETCDCTL_WRITE_OUT=simple", "status", "write-out", "table"},
		{"ETCDCTL_USER=root:secret", "serve", "user", ""},
		{"ETCDCTL_CERT=root.pem", "gateway", "cert", ""},
		{"QUORUMSHIM_LISTEN=:1", "serve", "listen", ":1"},
		{"QUORUMSHIM_PASSWORD=secret", "serve --password-file f", "password", ""},
	} {
		t.Run(tt.command+" "+tt.variables, func(t *testing.T) {
			setVariables(t, tt.variables)
			args := strings.Fields(tt.command)
			if got := parsedFlag(t, args[0], tt.flag, args[1:]...); got != tt.want {
				t.Errorf("--%s is %q, want %q", tt.flag, got, tt.want)
			}
		})
	}
}

func TestUserAndPasswordSources(t *testing.T) {
	file := tempFile(t, "password", "\ufefffrom file \r\n \r\n")
	for _, tt := range []struct{ variables, args, user, password string }{
		{"", "--user a:b:c", "a", "b:c"},
		{"", "--user a:b --password c", "a:b", "c"},
		{"", "--user a --password-file FILE", "a", "from file "},
		{"", "--user a:b --password-file FILE", "a:b", ""}, // It is refused.
		{"ETCDCTL_USER=a:b", "", "a", "b"},
		{"ETCDCTL_USER=a ETCDCTL_PASSWORD='b'", "", "a", "'b'"},
		{"ETCDCTL_PASSWORD=b", "--user a", "a", "b"},
		{"ETCDCTL_USER=a:b", "--password c", "a", "c"},
		{"ETCDCTL_USER=a ETCDCTL_PASSWORD=b", "--password-file FILE", "a", "from file "},
		{"QUORUMSHIM_PASSWORD=shim", "--user a:b", "a", "b"},
		{"ETCDCTL_USER=root ETCDCTL_PASSWORD=b", "--user a", "a", ""}, // It would be prompted for.
	} {
		t.Run(tt.args+" "+tt.variables, func(t *testing.T) {
			setVariables(t, tt.variables)
			var flags clusterFlags
			c := &flags.connection
			cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(cmd *cobra.Command, _ []string) error { return c.resolve(cmd) }}
			flags.register(cmd)
			cmd.SetIn(strings.NewReader(""))
			cmd.SetErr(new(output))
			cmd.SetArgs(strings.Fields(strings.ReplaceAll(tt.args, "FILE", file)))
			if err := cmd.Execute(); c.user != tt.user || c.password != tt.password || (err != nil) != (tt.password == "") {
				t.Errorf("got %q, %q, %v; want %q, %q", c.user, c.password, err, tt.user, tt.password)
			}
		})
	}
}

func TestQuotesAndLineEndingsInAVariableAreRefused(t *testing.T) {
	for assignment, want := range map[string]string{
		"ETCDCTL_PASSWORD=secret\r":    "ETCDCTL_PASSWORD: the value has a line ending",
		"QUORUMSHIM_PASSWORD=secret\n": "QUORUMSHIM_PASSWORD: the value has a line ending",
		"QUORUMSHIM_CACERT=ca.pem\r":   "QUORUMSHIM_CACERT: the value has a line ending",
		"QUORUMSHIM_CACERT='ca.pem'":   "open 'ca.pem'",
		"QUORUMSHIM_DIAL_TIMEOUT=3s\r": "QUORUMSHIM_DIAL_TIMEOUT: want a duration.*without quotes or a line ending",
	} {
		t.Run(assignment, func(t *testing.T) {
			confineCommands(t)
			setVariables(t, assignment)
			expectExit(t, exitBadInput, want, "status")
		})
	}
}

func TestUnusablePasswordFile(t *testing.T) {
	for text, want := range map[string]string{"\r\n": "is empty", "root\nsecret\n": "has several lines", "secret\xe9": "is not UTF-8"} {
		expectExit(t, 3, "password.txt "+want, "status", "--endpoints", "127.0.0.1:"+testport.Free(t), "--user", "a", "--password-file", tempFile(t, "password.txt", text))
	}
}

func TestSpaceAroundAPasswordIsPointedOut(t *testing.T) {
	expectExit(t, 3, "white space.*\n.*wrong user or password", "status", "--endpoints", startLoginMember(t, 1).address,
		"--shim-port", testport.Free(t), "--user", "a", "--password-file", tempFile(t, "password", "secret \n"))
}

func TestUnsupportedEtcdctlVariableIsNamed(t *testing.T) {
	t.Setenv("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true")
	expectExit(t, 2, "ETCDCTL_INSECURE_SKIP_TLS_VERIFY is ignored", "status", "--endpoints", "127.0.0.1:"+testport.Free(t), "--shim-port", testport.Free(t))
}

// parsedFlag returns the value that a command would run with.
func parsedFlag(t *testing.T, command, flag string, args ...string) string {
	t.Helper()
	root := newCommand()
	cmd, _, err := root.Find([]string{command})
	if err != nil {
		t.Fatal(err)
	}
	cmd.Args, cmd.RunE = nil, func(*cobra.Command, []string) error { return nil }
	root.SetArgs(append([]string{command}, args...))
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	return cmd.Flag(flag).Value.String()
}

func TestEachFlagHasAVariable(t *testing.T) {
	examples := map[string]string{"string": "a", "stringArray": "a", "stringSlice": "a", "int": "7", "duration": "7s"}
	ofFlag := map[string]string{"log-level": "debug"}
	for _, cmd := range newCommand().Commands() {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			t.Run(cmd.Name()+"/"+f.Name, func(t *testing.T) {
				example := cmp.Or(ofFlag[f.Name], examples[f.Value.Type()], strconv.FormatBool(f.DefValue != "true"))
				want := parsedFlag(t, cmd.Name(), f.Name, "--"+f.Name+"="+example)
				t.Setenv("QUORUMSHIM_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_")), example)
				if got := parsedFlag(t, cmd.Name(), f.Name); got != want || got == f.DefValue {
					t.Errorf("the variable gives %q, and the flag gives %q", got, want)
				}
			})
		})
	}
}

func TestEtcdctlVariablesSetTheirFlags(t *testing.T) {
	for _, v := range []struct{ variable, flag, example string }{
		{"ETCDCTL_ENDPOINTS", "endpoints", "a:2379,b:2379"},
		{"ETCDCTL_CACERT", "cacert", "ca.pem"},
		{"ETCDCTL_CERT", "cert", "client.pem"},
		{"ETCDCTL_KEY", "key", "client.key"},
		{"ETCDCTL_USER", "user", "name:secret"},
		{"ETCDCTL_PASSWORD", "password", "secret"},
		{"ETCDCTL_DIAL_TIMEOUT", "dial-timeout", "3s"},
		{"ETCDCTL_COMMAND_TIMEOUT", "command-timeout", "3s"},
	} {
		for _, command := range []string{"status", "drain"} {
			t.Run(command+"/"+v.variable, func(t *testing.T) {
				want := parsedFlag(t, command, v.flag, "--"+v.flag+"="+v.example)
				t.Setenv(v.variable, v.example)
				if got := parsedFlag(t, command, v.flag); got != want {
					t.Errorf("the variable gives %q, and the flag gives %q", got, want)
				}
			})
		}
	}
}
