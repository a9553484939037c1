package command

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

// chosenMode returns "grpc" or "relay", followed by the reason if the default has chosen the relay. It opens no socket.
func chosenMode(t *testing.T, args string) (mode string) {
	var o gatewayOptions
	cmd := o.command()
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		mode = strings.TrimSuffix("relay: "+string(o.chooseMode(cmd.Flags())), ": ")
		if o.grpc.enabled {
			mode = "grpc"
		}
		return nil
	}
	cmd.SetArgs(append([]string{}, strings.Fields(args)...))
	if err := cmd.Execute(); err != nil {
		t.Fatal(err)
	}
	return mode
}

func TestDefaultForwardsOnlyPlainTextOnLoopback(t *testing.T) {
	const (
		beyondLoopback = "relay: it does not listen on a loopback address"
		membersWithTLS = "relay: the members speak TLS"
		preference     = " is given, which applies only to relayed connections"
	)
	certificate := func(setting string) string { return "relay: the certificate setting " + setting + " is given" }
	for _, tt := range []struct{ variables, args, want string }{
		{"", "", "grpc"},
		{"", "--endpoints a:2379,b:2379,c:2379", "grpc"},
		{"", "start --endpoints http://a:2379 --user a:b --retry-delay 1s", "grpc"},
		{"", "--listen-addr localhost:1", "grpc"},
		{"", "--listen-addr 127.1.2.3:1", "grpc"},
		{"", "--listen-addr [::1]:1", "grpc"},
		{"", "--advertise-client-url auto --max-request-bytes 1", "grpc"},
		{"", "--discovery-srv example.test --insecure-discovery", "grpc"},
		{"", "--cacert= --lend-certificate=false", "grpc"},
		{"ETCDCTL_CERT=a ETCD_CERT_FILE=a ETCD_TRUSTED_CA_FILE=a QUORUMSHIM_GRPC=", "", "grpc"},
		{"LISTEN_FDS=1 LISTEN_PID=0", "", "grpc"},

		{"", "--listen-addr :1", beyondLoopback},
		{"", "--listen-addr=", beyondLoopback},
		{"", "--listen-addr 0.0.0.0:1", beyondLoopback},
		{"", "--listen-addr [::]:1", beyondLoopback},
		{"", "--listen-addr 192.0.2.1:1 --advertise-client-url auto", beyondLoopback},
		{"", "--listen-addr localhost.invalid:1", beyondLoopback},
		{"QUORUMSHIM_LISTEN_ADDR=:1", "", beyondLoopback},
		{"", "--endpoints a:2379,https://b:2379", membersWithTLS},
		{"", "--discovery-srv example.test", membersWithTLS},
		{"QUORUMSHIM_ENDPOINTS=https://a:2379", "", membersWithTLS},
		{"", "--cert a --key b", certificate("--cert")},
		{"", "--key b", certificate("--key")},
		{"", "--endpoints http://a:2379 --cacert a", certificate("--cacert")},
		{"", "--trusted-ca-file a", certificate("--trusted-ca-file")},
		{"", "--cert-file a", certificate("--cert-file")},
		{"", "--lend-certificate", certificate("--lend-certificate")},
		{"QUORUMSHIM_CACERT=a", "", certificate("QUORUMSHIM_CACERT")},
		{"QUORUMSHIM_TRUSTED_CA_FILE=a", "", certificate("QUORUMSHIM_TRUSTED_CA_FILE")},
		{"QUORUMSHIM_KEY_FILE=a", "", certificate("QUORUMSHIM_KEY_FILE")},
		{"QUORUMSHIM_CERT=a QUORUMSHIM_KEY=b QUORUMSHIM_LEND_CERTIFICATE=true", "", certificate("QUORUMSHIM_CERT")},
		{"", "--prefer any", "relay: --prefer" + preference},
		{"QUORUMSHIM_PREFER=leader", "", "relay: QUORUMSHIM_PREFER" + preference},

		{"", "--grpc=false", "relay"},
		{"QUORUMSHIM_GRPC=false", "", "relay"},
		{"QUORUMSHIM_GRPC=true", "--grpc=false", "relay"},
		{"", "--grpc --listen-addr :1 --endpoints https://a:2379 --cacert a --prefer first", "grpc"},
		{"QUORUMSHIM_GRPC=true", "--listen-addr :1", "grpc"},
	} {
		t.Run(tt.variables+" "+tt.args, func(t *testing.T) {
			setVariables(t, tt.variables)
			if got := chosenMode(t, tt.args); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestOnlyTheDefaultRelayExplainsItself(t *testing.T) {
	member := listen(t, "", "", nil)
	explanation := regexp.MustCompile(`relaying TCP.*with --grpc, connections, watches and leases would survive.* reason="--prefer is given`)
	for flags, want := range map[string]int{"--prefer=first": 1, "--prefer=first --grpc=false": 0, "--prefer=first --grpc": 0, "": 0} {
		log, stop := start(t, strings.Fields("gateway --listen-addr 127.0.0.1:0 --endpoints "+member+" "+flags)...)
		says(t, log, "msg=listening")
		stop()
		if strings.Count(log.String(), "relaying TCP") != want || len(explanation.FindAllString(log.String(), -1)) != want {
			t.Errorf("%q: want %d explanations in:\n%s", flags, want, log)
		}
	}
}

// access is what a running gateway does with its clients.
type access struct {
	forwards         bool
	terminatesTLS    bool
	wantsCertificate bool // The gateway itself asks a client for one.
	lends            bool
}

// observeAccess runs a command line of the manual in a directory with its files, against a member on loopback.
func observeAccess(t *testing.T, variables, line string) (a access) {
	t.Chdir(t.TempDir())
	authority := newCA(t, ".", "ca")
	for _, name := range []string{"member", "server", "client"} {
		authority.issue(name, "127.0.0.1", time.Hour)
	}
	hasTLS, memberCertificate := strings.Contains(variables+line, "https://"), ""
	if hasTLS {
		memberCertificate = "member"
	}
	local := strings.NewReplacer("MEMBERS", listen(t, ".", memberCertificate, nil), "METRICS", "127.0.0.1:0")
	setVariables(t, local.Replace(variables))
	log, _ := start(t, strings.Fields(local.Replace(line)+" --listen-addr 127.0.0.1:0")...)
	listening := says(t, log, `msg=listening address=(\S+) .* grpc=(true|false)`)
	a.forwards = listening[2] == "true"
	a.lends = strings.Contains(log.String(), "lending the certificate")
	if !hasTLS {
		return a
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2"}}
	config.RootCAs.AddCert(authority.Cert)
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		a.wantsCertificate = true
		return new(tls.Certificate), nil
	}
	client, err := tls.DialWithDialer(&net.Dialer{Timeout: eventTimeout}, "tcp", listening[1], config)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	a.terminatesTLS = client.ConnectionState().PeerCertificates[0].Subject.CommonName != "member"
	return a
}

// These are the command lines in the user pages, deploy files and help of the last release, with other addresses and files.
func TestDocumentedCommandLinesKeepTheirModeAndPermissions(t *testing.T) {
	const (
		secure   = "gateway --endpoints https://MEMBERS --cacert ca.pem"
		client   = " --cert client.pem --key client.key"
		server   = " --cert-file server.pem --key-file server.key"
		login    = " --user gateway --password secret"
		guide    = secure + " --grpc" + server + login + " --advertise-client-url https://127.0.0.1:23790 --metrics-listen METRICS"
		kubeadm  = secure + " --cluster" + client + " --trusted-ca-file ca.pem --metrics-listen METRICS"
		plainEnv = "QUORUMSHIM_ENDPOINTS=MEMBERS QUORUMSHIM_METRICS_LISTEN=METRICS"
		dropIn   = "QUORUMSHIM_ENDPOINTS=https://MEMBERS QUORUMSHIM_CACERT=ca.pem QUORUMSHIM_CERT_FILE=server.pem QUORUMSHIM_KEY_FILE=server.key"
	)
	relays, forwards := access{}, access{forwards: true}
	terminates := access{forwards: true, terminatesTLS: true}
	lends := access{forwards: true, terminatesTLS: true, lends: true}
	lendsToAdmitted := access{forwards: true, terminatesTLS: true, lends: true, wantsCertificate: true}
	for _, tt := range []struct {
		source, variables, line string
		want                    access
	}{
		{"README.md and gateway.md", "", "gateway --grpc --endpoints MEMBERS --advertise-client-url http://127.0.0.1:23790", forwards},
		{"watch.sh", "", "gateway --grpc --endpoints http://MEMBERS", forwards},
		{"cli.md", "", "gateway --grpc --endpoints MEMBERS --metrics-listen METRICS --enable-pprof", forwards},
		{"programs.md", "", "gateway --grpc --endpoints MEMBERS --advertise-client-url http://127.0.0.1:23790 --metrics-listen METRICS", forwards},
		{"gateway.md with TLS", "", guide, terminates},
		{"gateway.md without --cert-file", "", secure + " --grpc", forwards},
		{"gateway.md with a lent certificate", "", guide + client + " --lend-certificate", lends},
		{"gateway.md with client certificates", "", guide + client + " --lend-certificate --trusted-ca-file ca.pem", lendsToAdmitted},
		{"gateway.md with the relay", "", secure, relays},
		{"gateway.md with the relay and a certificate", "", secure + client, relays},
		{"gateway.md with etcd's flags", "", "gateway start --endpoints https://MEMBERS --trusted-ca-file ca.pem", relays},
		{"gateway.md with a preference", "", "gateway --endpoints MEMBERS --prefer leader", relays},
		{"gateway.sh", "", secure + " --grpc" + server + client + " --lend-certificate" + login + " --advertise-client-url https://127.0.0.1:23790", lends},
		{"help with a login", "", "gateway --grpc --endpoints MEMBERS" + login, forwards},
		{"help with the relay", "", secure + " --cluster --prefer first" + client, relays},
		{"gateway-sidecar.yaml", "", "gateway --grpc --endpoints=http://MEMBERS --wait-for-dns --advertise-client-url=http://127.0.0.1:23790 --metrics-listen=METRICS", forwards},
		{"etcd-gateway.yaml", "", kubeadm + " --grpc --lend-certificate" + server, lendsToAdmitted},
		{"kubernetes.md with the relay", "", kubeadm, relays},
		{"install.md", plainEnv + " QUORUMSHIM_GRPC=true QUORUMSHIM_ADVERTISE_CLIENT_URL=auto", "gateway", forwards},
		{"install.md with a further relay", plainEnv + " QUORUMSHIM_GRPC=false QUORUMSHIM_ADVERTISE_CLIENT_URL=auto", "gateway", relays},
		{"install.md with the drop-in for TLS", dropIn + " QUORUMSHIM_GRPC=true", "gateway", terminates},
		{"install.md with the drop-in and without the mode", dropIn, "gateway", relays},
		{"install.md with lending and without the mode", dropIn + " QUORUMSHIM_CERT=client.pem QUORUMSHIM_KEY=client.key QUORUMSHIM_LEND_CERTIFICATE=true", "gateway", relays},

		{"the plain relay on loopback, which is the exception", plainEnv, "gateway start", forwards},
		{"the plain relay on loopback after its step", plainEnv, "gateway start --grpc=false", relays},
	} {
		t.Run(tt.source, func(t *testing.T) {
			if got := observeAccess(t, tt.variables, tt.line); got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}
