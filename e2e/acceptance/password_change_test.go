//go:build acceptance

package acceptance

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/logged"
)

// passwordFileFlags returns a file with the password of [cluster.AppUser], and the flags that log in with it.
func passwordFileFlags(t *testing.T) (file string, flags []string) {
	file = filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(file, []byte(cluster.AppPassword+"\n"), 0o600))
	return file, []string{"--user", cluster.AppUser, "--password-file", file}
}

// loginUser is a gateway or a shim.
type loginUser struct {
	cluster *cluster.Cluster
	output  func() string
	cause   string // That of the warning about a failed login.
}

var withCheapPasswords = cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}}

func TestPasswordChangeNeedsNoRestart(t *testing.T) {
	t.Parallel()
	gateway := func(mode string) func(*testing.T, []string) loginUser {
		return func(t *testing.T, flags []string) loginUser {
			c := start(t, withCheapPasswords)
			return loginUser{c, gatewayStart(t, c, c.Endpoints(), append(flags, mode)...).Output, "leader_unknown"}
		}
	}
	for name, begin := range map[string]func(*testing.T, []string) loginUser{
		"gRPC gateway": gateway("--grpc"),
		"relay":        gateway("--grpc=false"),
		"shim": func(t *testing.T, flags []string) loginUser {
			cfg := withCheapPasswords
			cfg.Shims, cfg.ShimFlags = 1, flags
			c := start(t, cfg)
			return loginUser{c, c.Members()[0].Shim().Output, "no_login"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				file, flags := passwordFileFlags(t)
				begin(t, flags).followChanges(t, file)
			})
		})
	}
}

func (u loginUser) followChanges(t *testing.T, file string) {
	const noticed = 70 * time.Second // A wrong password has caused a warning by then.
	const failedLogin = "the login has failed"
	admin := newOfficialClient(t, u.cluster.AdminConfig())
	setInEtcd := func(password string) { // This also voids the user's tokens.
		must(t, errorOf(admin.UserChangePassword(t.Context(), cluster.AppUser, password)))
	}
	expectNoWarning := func(after string) {
		if time.Sleep(noticed); strings.Contains(u.output(), u.cause) || strings.Contains(u.output(), failedLogin) {
			t.Fatalf("after %s, the log has:\n%s", after, u.output())
		}
	}
	defer func() { t.Logf("the log is:\n%s", u.output()) }()
	time.Sleep(time.Second)

	must(t, os.WriteFile(file, []byte("second-password\r\n"), 0o600))
	setInEtcd("second-password")
	expectNoWarning("a change of the password")

	must(t, os.Remove(file))
	setInEtcd("second-password")
	expectNoWarning("the removal of the file")

	setInEtcd("third-password")
	time.Sleep(10 * time.Second)
	expectAttr(t, onlyLine(t, logged.Parse(u.output()), failedLogin), "detail", file, "no such file")
	eventually(t, noticed, "there is a warning", func() bool { return strings.Contains(u.output(), u.cause) })

	must(t, os.WriteFile(file, []byte("third-password"), 0o600))
	eventually(t, 2*noticed, "the warning ends", func() bool { return strings.Contains(u.output(), `resolved" cause=`+u.cause) })
	if strings.Contains(u.output(), "d-password") {
		t.Error("a password is in the log")
	}
}
