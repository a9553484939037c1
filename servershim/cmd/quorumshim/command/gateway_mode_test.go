package command

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// access is what a running gateway does with its clients.
type access struct {
	forwards         bool
	terminatesTLS    bool
	wantsCertificate bool // The gateway itself asks a client for one.
	lends            bool
}

var (
	relays, forwards = access{}, access{forwards: true}
	terminates       = access{forwards: true, terminatesTLS: true}
	lends            = access{forwards: true, terminatesTLS: true, lends: true}
	lendsToAdmitted  = access{forwards: true, terminatesTLS: true, lends: true, wantsCertificate: true}
)

// These are parts of command lines, for the files and the member of [prepareCommand].
const (
	toTLSMembers = "gateway --endpoints https://MEMBERS --cacert ca.pem"
	withClient   = " --cert client.pem --key client.key"
	withServer   = " --cert-file server.pem --key-file server.key"
	withLogin    = " --user gateway --password secret"
	plainEnv     = "QUORUMSHIM_ENDPOINTS=MEMBERS QUORUMSHIM_METRICS_LISTEN=METRICS"
	tlsEnv       = "QUORUMSHIM_ENDPOINTS=https://MEMBERS QUORUMSHIM_CACERT=ca.pem"
	dropInEnv    = tlsEnv + " QUORUMSHIM_CERT_FILE=server.pem QUORUMSHIM_KEY_FILE=server.key"
	lendingEnv   = " QUORUMSHIM_CERT=client.pem QUORUMSHIM_KEY=client.key QUORUMSHIM_LEND_CERTIFICATE=true"
)

// prepareCommand enters a directory with the files of the manual, starts a member on loopback, and sets the variables.
func prepareCommand(t *testing.T, variables, line string) (args []string, roots *x509.CertPool) {
	t.Chdir(t.TempDir())
	authority := newCA(t, ".", "ca")
	for _, name := range []string{"member", "server", "client"} {
		authority.issue(name, "127.0.0.1", time.Hour)
	}
	memberCertificate := ""
	if strings.Contains(variables+line, "https://") {
		memberCertificate = "member"
		roots = x509.NewCertPool()
		roots.AddCert(authority.Cert)
	}
	local := strings.NewReplacer("MEMBERS", listen(t, ".", memberCertificate, nil), "METRICS", "127.0.0.1:0")
	setVariables(t, local.Replace(variables))
	args = strings.Fields(local.Replace(line))
	if !slices.Contains(args, "--listen-addr") {
		args = append(args, "--listen-addr", "127.0.0.1:0")
	}
	return args, roots
}

// observeAccess runs a gateway. With roots, it also connects as a client that speaks TLS.
func observeAccess(t *testing.T, args []string, roots *x509.CertPool) (a access) {
	log, stop := start(t, args...)
	defer stop()
	listening := says(t, log, `msg=listening address=(\S+) .* grpc=(true|false)`)
	a.forwards = listening[2] == "true"
	a.lends = strings.Contains(log.String(), "lending the certificate")
	if roots == nil {
		return a
	}
	config := &tls.Config{RootCAs: roots, NextProtos: []string{"h2"}}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		a.wantsCertificate = true
		return new(tls.Certificate), nil
	}
	client, err := tls.DialWithDialer(&net.Dialer{Timeout: eventTimeout}, "tcp", listening[1], config)
	if err != nil {
		says(t, log, "speaks TLS and the gateway has no certificate")
		return a
	}
	defer client.Close()
	a.terminatesTLS = client.ConnectionState().PeerCertificates[0].Subject.CommonName != "member"
	if a.forwards && !a.terminatesTLS {
		t.Error("a gateway that forwards has relayed a client")
	}
	return a
}

// The sources are the user pages, deploy files and help of the last release, with other addresses and files.
func TestModeAndPermissionsOfEachCommandLine(t *testing.T) {
	const (
		guide   = toTLSMembers + " --grpc" + withServer + withLogin + " --advertise-client-url https://127.0.0.1:23790 --metrics-listen METRICS"
		kubeadm = toTLSMembers + " --cluster" + withClient + " --trusted-ca-file ca.pem --metrics-listen METRICS"
	)
	for _, tt := range []struct {
		name, variables, line string
		want                  access
	}{
		{"plain members", "", "gateway --endpoints MEMBERS", forwards},
		{"all addresses", "", "gateway --endpoints MEMBERS --listen-addr :0", forwards},
		{"a preference", "", "gateway --endpoints MEMBERS --prefer leader", forwards},
		{"etcd's command", plainEnv, "gateway start", forwards},
		{"unused certificates", "", "gateway start --endpoints http://MEMBERS --trusted-ca-file ca.pem" + withClient, forwards},
		{"TLS on both sides", "", toTLSMembers + withServer, terminates},
		{"a CA for the clients", "", toTLSMembers + withServer + " --trusted-ca-file ca.pem", access{forwards: true, terminatesTLS: true, wantsCertificate: true}},
		{"the drop-in for TLS", dropInEnv, "gateway", terminates},
		{"the flag overrides the variable", "QUORUMSHIM_GRPC=true", "gateway --endpoints MEMBERS --grpc=false", relays},

		{"gateway.md with TLS", "", guide, terminates},
		{"gateway.md without --cert-file", "", toTLSMembers + " --grpc" + withLogin, forwards},
		{"gateway.md with a lent certificate", "", guide + withClient + " --lend-certificate", lends},
		{"gateway.md with client certificates", "", guide + withClient + " --lend-certificate --trusted-ca-file ca.pem", lendsToAdmitted},
		{"gateway.md with the relay", "", toTLSMembers + " --grpc=false" + withClient, relays},
		{"gateway.md with etcd's flags", "", "gateway start --grpc=false --endpoints https://MEMBERS --trusted-ca-file ca.pem", relays},
		{"programs.md", "", "gateway --grpc --endpoints MEMBERS --advertise-client-url http://127.0.0.1:23790 --metrics-listen METRICS", forwards},
		{"gateway.sh", "", guide + withClient + " --lend-certificate", lends},
		{"help with a login", "", "gateway --endpoints MEMBERS" + withLogin, forwards},
		{"gateway-sidecar.yaml", "", "gateway --grpc --endpoints=http://MEMBERS --wait-for-dns --metrics-listen=METRICS", forwards},
		{"etcd-gateway.yaml", "", kubeadm + " --grpc --lend-certificate" + withServer, lendsToAdmitted},
		{"install.md", plainEnv + " QUORUMSHIM_GRPC=true QUORUMSHIM_ADVERTISE_CLIENT_URL=auto", "gateway", forwards},
		{"install.md with a further relay", plainEnv + " QUORUMSHIM_GRPC=false QUORUMSHIM_ADVERTISE_CLIENT_URL=auto", "gateway", relays},
		{"install.md with the drop-in for TLS", dropInEnv + " QUORUMSHIM_GRPC=true", "gateway", terminates},
		{"install.md with lending", dropInEnv + lendingEnv + " QUORUMSHIM_GRPC=true", "gateway", lends},
	} {
		t.Run(tt.name, func(t *testing.T) {
			args, roots := prepareCommand(t, tt.variables, tt.line)
			if got := observeAccess(t, args, roots); got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}

// refusal returns what the command prints as it exits for bad input.
func refusal(t *testing.T, args []string) string {
	log, cmd := new(output), newCommandWithLongTimeouts(t)
	cmd.SetErr(log)
	ctx, cancel := context.WithTimeout(t.Context(), eventTimeout)
	defer cancel()
	if code := execute(ctx, cmd, args); code != exitBadInput {
		t.Fatalf("exit code %d:\n%s", code, log)
	}
	return log.String()
}

func TestDefaultThatWouldGiveAccessExitsWithCommandsThatWork(t *testing.T) {
	withoutCertFile, withCert := []access{terminates, relays, forwards}, []access{relays, terminates, lendsToAdmitted}
	for _, tt := range []struct {
		name, variables, line string
		want                  []access
	}{
		{"TLS members", "", toTLSMembers + withLogin, withoutCertFile},
		{"etcd's flags", "", "gateway start --endpoints https://MEMBERS --trusted-ca-file ca.pem", withoutCertFile},
		{"etcd's flag as a variable", "QUORUMSHIM_TRUSTED_CA_FILE=ca.pem", "gateway --endpoints https://MEMBERS", withoutCertFile},
		{"the shipped settings", tlsEnv, "gateway", withoutCertFile},
		{"the last release's help", "", toTLSMembers + " --cluster --prefer first" + withClient, withCert},
		{"lending without the mode", "", toTLSMembers + withClient + withServer + " --lend-certificate --max-request-bytes 99999", withCert},
		{"the same in variables", dropInEnv + lendingEnv, "gateway", withCert},
		{
			"the variables of a shim", strings.Replace(dropInEnv, "CACERT", "TRUSTED_CA_FILE", 1) + lendingEnv, "gateway",
			[]access{relays, {forwards: true, terminatesTLS: true, wantsCertificate: true}, lendsToAdmitted},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			args, roots := prepareCommand(t, tt.variables, tt.line)
			printed := refusal(t, args)
			var got []access
			for _, command := range regexp.MustCompile(`(?m)^ +quorumshim (gateway .*)`).FindAllStringSubmatch(printed, -1) {
				if !strings.Contains(command[1], "--cacert=ca.pem") {
					t.Errorf("%s does not trust the members", command[1])
				}
				got = append(got, observeAccess(t, strings.Fields(command[1]), roots))
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("the commands do %+v, want %+v:\n%s", got, tt.want, printed)
			}
		})
	}
}

func TestOfferedCommandsShowNoPasswordAndAreQuoted(t *testing.T) {
	for _, tt := range []struct{ variables, flags, want string }{
		{"", "--user gateway:secret", "--password=PASSWORD --user=gateway"},
		{"QUORUMSHIM_USER=a:b QUORUMSHIM_PASSWORD=secret", "", "--password=PASSWORD --user=a:b"},
		{"", "--password-file secret", "--listen-addr=127.0.0.1:0\n"},
		{"", "--endpoints https://gateway:secret@b:1", ",https://b:1 "},
		{"", "--advertise-client-url https://gateway:secret@b:1", "--advertise-client-url=https://b:1 "},
		{"", "--discovery-srv-name it's;$x\x1b", `--discovery-srv-name='it'\''s;$x\x1b'`},
	} {
		t.Run(tt.want, func(t *testing.T) {
			args, _ := prepareCommand(t, tt.variables, toTLSMembers+" "+tt.flags)
			if printed := refusal(t, args); strings.Contains(printed, "secret") || !strings.Contains(printed, tt.want) {
				t.Errorf("want %q and no password in:\n%s", tt.want, printed)
			}
		})
	}
}
