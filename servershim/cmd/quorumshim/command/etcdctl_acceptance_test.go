//go:build acceptance

package command

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// These tests start child processes, or need a quorum check to pass within its timeout of one second.

func TestEtcdctlPasswordForTLSIsNeverSentInPlainText(t *testing.T) {
	dir := t.TempDir()
	newCA(t, dir, "ca")
	for _, tt := range []struct{ variables, args string }{
		{"ETCDCTL_ENDPOINTS=https://OTHER", "--endpoints MEMBER"},
		{"ETCDCTL_ENDPOINTS=https://OTHER", "--endpoints http://MEMBER"},
		{"ETCDCTL_ENDPOINTS=https://MEMBER", "--endpoints MEMBER"},
		{"ETCDCTL_ENDPOINTS=https://OTHER,:", "--endpoints MEMBER"},
		{"ETCDCTL_ENDPOINTS=https://OTHER QUORUMSHIM_ENDPOINTS=MEMBER", ""},
		{"ETCDCTL_ENDPOINTS=https://OTHER ETCDCTL_CACERT=FILE", "--endpoints MEMBER"},
		{"ETCDCTL_ENDPOINTS=https://OTHER ETCDCTL_CACERT=FILE", "--endpoints MEMBER --cacert="},
	} {
		t.Run(tt.variables+" "+tt.args, func(t *testing.T) {
			m := startLoginMember(t, 1)
			fill := strings.NewReplacer("MEMBER", m.address, "OTHER", "127.0.0.1:"+testport.Free(t), "FILE", filepath.Join(dir, "ca.pem")).Replace
			setVariables(t, fill(tt.variables)+" ETCDCTL_USER=root:secret")
			expectExit(t, 0, " healthy ", strings.Fields("status --shim-port "+testport.Free(t)+" "+fill(tt.args))...)
			if m.logins.Load() != 0 {
				t.Error("the password was sent")
			}
		})
	}
}

func TestLeftoverEtcdctlVariablesDoNotBreakNamedEndpoints(t *testing.T) {
	dir := t.TempDir()
	newCA(t, dir, "ca")
	m := startLoginMember(t, 0xc1, startStubMembers(t, 2)[0].roster...)
	for _, variable := range []string{
		"ETCDCTL_CACERT=DIR/ca.pem", "ETCDCTL_CACERT=DIR/deleted.pem", "ETCDCTL_CERT=DIR/ca.pem",
		"ETCDCTL_USER=root", "ETCDCTL_USER=root:other-secret", "ETCDCTL_DIAL_TIMEOUT=5", "ETCDCTL_COMMAND_TIMEOUT=0",
	} {
		t.Run(variable, func(t *testing.T) {
			name, value, _ := strings.Cut(variable, "=")
			t.Setenv(name, strings.ReplaceAll(value, "DIR", dir))
			t.Setenv("QUORUMSHIM_SHIM_PORT", testport.Free(t))
			for _, own := range []string{"", "127.0.0.1:" + testport.Free(t)} {
				t.Setenv("ETCDCTL_ENDPOINTS", own)
				expectExit(t, 0, "(?s)warning: ETCDCTL_.* ignored.* healthy ", "status", "--endpoints", m.address)
				expectExit(t, 0, "m2 is back", "drain", "m2", "--endpoints", m.address, "--", "true")
			}
		})
	}
}

func TestEtcdctlVariablesThatWorkAreUsedForNamedEndpoints(t *testing.T) {
	setVariables(t, "ETCDCTL_USER=root:secret ETCDCTL_ENDPOINTS=127.0.0.1:"+testport.Free(t)+" QUORUMSHIM_SHIM_PORT="+testport.Free(t))
	m := startLoginMember(t, 1)
	if expectExit(t, 0, "^MEMBER", "status", "--endpoints", m.address); m.logins.Load() != 1 {
		t.Errorf("%d logins, want 1", m.logins.Load())
	}
	dir := t.TempDir()
	newCA(t, dir, "ca").issue("server", "127.0.0.1", time.Hour)
	t.Setenv("ETCDCTL_CACERT", filepath.Join(dir, "ca.pem"))
	expectExit(t, 0, "^MEMBER", "status", "--user=", "--endpoints", listen(t, dir, "server", nil))
	expectExit(t, 2, "^MEMBER", "status", "--endpoints", "127.0.0.1:"+testport.Free(t))
}

func TestDrainComparesEtcdctlsClusterWithTheLocalOne(t *testing.T) {
	dir := t.TempDir()
	private := newCA(t, dir, "ca")
	private.issue("server", "127.0.0.1", time.Hour)
	private.issue("elsewhere", "127.0.0.9", time.Hour)
	members, other := startStubMembers(t, 3), startLoginMember(t, 0xb)
	setVariables(t, "ETCDCTL_USER=root:secret ETCDCTL_ENDPOINTS="+members[0].address+" QUORUMSHIM_SHIM_PORT="+testport.Free(t))
	defer func() { localEndpoint = defaultEndpoint }()
	for _, tt := range []struct {
		name, local, args string
		code              int
		output            string
	}{
		{"same cluster", members[1].address, "drain m2 -- true", 0, `^checking cluster c1 \(m1, m2, m3\) at ` + members[0].address},
		{"no local member", "127.0.0.1:" + testport.Free(t), "drain m2 -- true", 0, "^checking cluster c1"},
		{"another cluster", other.address, "drain m2 -- true", 1, "ETCDCTL_ENDPOINTS .*cluster c1.*cluster b.*--endpoints"},
		{"another CA", listen(t, dir, "server", nil), "drain m2 -- true", 1, "cluster c1.*another CA.*--endpoints"},
		{"unidentified", listen(t, dir, "elsewhere", nil), "drain m2 -- true", 0, "warning: cannot tell"},
		{"named endpoints", other.address, "drain m2 --endpoints " + members[0].address + " -- true", 0, "^checking cluster c1"},
		{"status only warns", other.address, "status --without m2", 0, "warning: .*cluster c1.*cluster b"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			localEndpoint = tt.local
			expectExit(t, tt.code, tt.output, strings.Fields(tt.args)...)
		})
	}
	if other.logins.Load()+other.etcdTokens.Load() != 0 {
		t.Error("the local member was sent credentials")
	}
}
