package command

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

func TestGatewayRefusesBadInput(t *testing.T) {
	dir := t.TempDir()
	newCA(t, dir, "ca")
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := testport.Free(t)
	certificate := "--cert " + filepath.Join(dir, "ca.pem") + " --key " + filepath.Join(dir, "ca.key")
	for args, want := range map[string]string{
		"--listen-addr localhost:" + port + " --endpoints 127.0.0.1:" + testport.Free(t) + ",http://127.0.0.1:" + port: "127.0.0.1:" + port + " is this gateway itself: name members of etcd, or choose another --listen-addr",
		"--listen-addr :" + port + " --endpoints localhost:" + port:                                                    "localhost:" + port + " is this gateway itself",
		"--endpoints no-such.invalid:2379":                                                                             "--endpoints: no host name resolves, correct them or the DNS: lookup no-such.invalid",
		"--endpoints unix:///run/etcd.sock":                                                                            "is a Unix socket: want the host and port",
		"--endpoints htps://127.0.0.1:1":                                                                               "the scheme is not http, https",
		"--cluster --no-discovery":                                                                                     "--cluster and --no-discovery contradict each other",
		"--check-interval 5s":                                                                                          "--check-interval 5s: want 250ms to 2s",
		"--stall-tolerance 1ms":                                                                                        "--stall-tolerance 1ms: want",
		"--max-connections 999999999":                                                                                  "--max-connections 999999999: the limit of",
		"--endpoints http://127.0.0.1:1,127.0.0.1:2,https://127.0.0.1:3":                                               "--endpoints: https://127.0.0.1:3 wants TLS and http://127.0.0.1:1 does not: write the same for all",
		"--listen-addr 23790":                                                                                          "missing port in address: want a free host:port",
		"--listen-addr 127.0.0.1:99999":                                                                                "invalid port: want a free host:port",
		"--endpoints 127.0.0.1:99999":                                                                                  `"127.0.0.1:99999": the port is not a number`,
		"--endpoints=":                                                                                                 "--endpoints: name at least one member",
		"--grpc --discovery-srv no-such.invalid":                                                                       "--discovery-srv no-such.invalid: dns lookup errors",
		"--listen-addr " + taken.Addr().String():                                                                       "address already in use: want a free host:port",
		"--metrics-listen " + taken.Addr().String():                                                                    "--metrics-listen: listen tcp",
		"--cert " + filepath.Join(dir, "ca.pem"):                                                                       "--cert and --key belong together: give both or none",
		"--cert /no/such --key /no/such":                                                                               "--cacert, --cert, --key: open /no/such: no such file",
		"--cacert " + filepath.Join(dir, "ca.key"):                                                                     "--cacert, --cert, --key:",
		"--grpc=false --cert-file server.pem":                                                                          "--cert-file has no effect on the TCP relay: remove",
		"--grpc " + certificate:                                                                                        "every client would act with this certificate at etcd: use --grpc=false so that clients keep their own, or add --lend-certificate only if",
		"--grpc --lend-certificate --listen-addr :0 " + certificate:                                                    "would lend it to everybody who reaches",
		"--grpc --lend-certificate":                                                                                    "there is no certificate to lend",
		"--grpc --trusted-ca-file ca.pem":                                                                              "it is the CA of the gateway's clients, and needs --cert-file",
		"--grpc --cert-file server.pem":                                                                                "serving TLS needs both --cert-file and --key-file",
		"--grpc --advertise-client-url https://gateway:23790":                                                          "want http://HOST:PORT",
		"--grpc --advertise-client-url http://0.0.0.0:23790":                                                           "want http://HOST:PORT, where clients reach this gateway",
		"--grpc --max-request-bytes -1":                                                                                "--max-request-bytes -1: want a positive number",
		"--grpc=false --advertise-client-url auto":                                                                     "--advertise-client-url has no effect on the TCP relay: remove",
		"--grpc=false --lend-certificate " + certificate:                                                               "--lend-certificate has no effect on the TCP relay: remove",
		"--max-request-bytes -1":                                                                                       "--max-request-bytes -1: want a positive number",
		"--tls-min-version TLS1.1":                                                                                     "--tls-min-version TLS1.1: want TLS1.2 or TLS1.3",
		"--tls-max-version 1.3":                                                                                        "--tls-max-version 1.3: want TLS1.2 or TLS1.3",
		"--tls-min-version TLS1.3 --tls-max-version TLS1.2":                                                            "TLS1.3 is above --tls-max-version TLS1.2",
		"--tls-min-version TLS1.3":                                                                                     "which use plain text: give --cert-file and --key-file",
		"--listen-cipher-suites ROT13":                                                                                 "ROT13\": want names from Go's crypto/tls",
		"--listen-cipher-suites TLS_AES_256_GCM_SHA384 --tls-min-version TLS1.3":                                       "whose cipher suites are fixed",
		"--client-crl-file crl.pem":                                                                                    "give their CA as --trusted-ca-file",
		"--grpc=false --client-crl-file crl.pem":                                                                       "--client-crl-file has no effect on the TCP relay: remove",
		"--grpc=false --tls-min-version TLS1.3":                                                                        "--tls-min-version has no effect on the TCP relay: remove",
		"--prefer moon":                                                                                                "--prefer moon: want any, first or leader",
		"stop":                                                                                                         `unexpected argument "stop": name members with --endpoints`,
	} {
		if !strings.Contains(args, "--listen-addr") {
			args += " --listen-addr 127.0.0.1:0"
		}
		cmd := newCommandWithLongTimeouts(t)
		cmd.SetArgs(append([]string{"gateway"}, strings.Fields(args)...))
		cmd.SetErr(new(output))
		ctx, cancel := context.WithTimeout(t.Context(), eventTimeout)
		if err := cmd.ExecuteContext(ctx); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("gateway %s: %v, want %q", args, err, want)
		}
		cancel()
	}
}

// Without a certificate that the members accept it says so, and checks them as soon as there is one.
func TestGatewayWithARefusedCertificate(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	ours := newCA(t, dir, "ca")
	ours.issue("server", "127.0.0.1", time.Hour)
	ours.issue("client", "127.0.0.1", -time.Hour)
	address := listen(t, dir, "server", ours.Cert)
	for _, tt := range []struct{ name, flags, why string }{
		{"none", "", "wants a client certificate: give one"},
		{"expired", " --cert " + file("client.pem") + " --key " + file("client.key"), "refuses our client certificate: it has expired"},
		{"of another CA", " --cacert " + file("other.pem") + " --cert " + file("client.pem") + " --key " + file("client.key"), "signed by a CA that we do not trust"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			newCA(t, dir, "other")
			log, _ := start(t, strings.Fields("gateway --grpc=false --listen-addr 127.0.0.1:0 --endpoints https://"+address+" --cacert "+file("ca.pem")+tt.flags)...)
			says(t, log, "level=WARN .*"+tt.why+".* cause=.* remedy=")
			if tt.flags != "" {
				ours.issue("client", "127.0.0.1", time.Hour)
				text, _ := os.ReadFile(file("ca.pem"))
				os.WriteFile(file("other.pem"), text, 0o600)
				says(t, log, "etcd member is healthy")
			}
		})
	}
}

func TestGatewayWithOneEndpointWarns(t *testing.T) {
	members := startStubMembers(t, 2)
	for flag, warnings := range map[string]int{"--cluster=false": 1, "--no-discovery": 1, "--cluster": 0} {
		t.Run(flag, func(t *testing.T) {
			metrics := "127.0.0.1:" + testport.Free(t)
			log, stop := start(t, "gateway", "--grpc=false", "--listen-addr", "127.0.0.1:0", "--metrics-listen", metrics, "--endpoints", members[0].address, flag)
			if warnings == 0 {
				awaitPage(t, "http://"+metrics+"/health", members[1].address+" healthy")
			} else {
				awaitPage(t, "http://"+metrics+"/health", "warning single_endpoint: .*remedy: .*--cluster")
				awaitPage(t, "http://"+metrics+"/metrics", `quorumwise_gateway_unprotected{cause="single_endpoint"} 1`)
			}
			stop()
			if n := strings.Count(log.String(), "single_endpoint"); n != warnings {
				t.Errorf("warned %d times, want %d:\n%s", n, warnings, log)
			}
		})
	}
}

func TestGatewayCAFlagWinsOverBothVariables(t *testing.T) {
	t.Setenv("QUORUMSHIM_CACERT", "variable.pem")
	t.Setenv("QUORUMSHIM_TRUSTED_CA_FILE", "variable.pem")
	for _, flag := range []string{"--cacert", "--trusted-ca-file"} {
		if got := parsedFlag(t, "gateway", "cacert", flag, "flag.pem"); got != "flag.pem" {
			t.Errorf("%s flag.pem: the CA is %s", flag, got)
		}
	}
}

func TestGatewayTellsItsHealth(t *testing.T) {
	member, metrics := listen(t, "", "", nil), testport.Free(t)
	log, _ := start(t, "gateway", "--grpc=false", "--listen-addr", "127.0.0.1:0", "--endpoints", member, "--metrics-listen", "127.0.0.1:"+metrics)
	says(t, log, "etcd member is healthy")
	client, err := net.Dial("tcp", says(t, log, `msg=listening address=(\S+)`)[1])
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	awaitPage(t, "http://127.0.0.1:"+metrics+"/health", `\A`+member+" healthy")
	awaitPage(t, "http://127.0.0.1:"+metrics+"/metrics",
		`quorumwise_gateway_connections{endpoint="`+member+`"} 1\n(.*\n)*quorumwise_gateway_members{endpoint="`+member+`",state="healthy"} 1`)
}

func TestGatewayWarnsAndRunsWithDoubtfulInput(t *testing.T) {
	dir := t.TempDir()
	newCA(t, dir, "ca")
	for _, tt := range []struct{ name, variables, scheme, flag, warning string }{
		{"certificate with http", "", "http://", "--cacert=" + filepath.Join(dir, "ca.pem"), "--cacert"},
		{"user without password", "QUORUMSHIM_USER=shim", "", "start", "--user has no password"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			setVariables(t, tt.variables)
			members := startStubMembers(t, 2)
			log, _ := start(t, "gateway", tt.flag, "--listen-addr", "127.0.0.1:0", "--endpoints", tt.scheme+members[0].address+","+tt.scheme+members[1].address)
			says(t, log, "level=WARN .*"+tt.warning)
			says(t, log, "etcd member is healthy")
		})
	}
}

func TestGatewayWithoutThePrivateCANamesTheFlag(t *testing.T) {
	dir := t.TempDir()
	newCA(t, dir, "ca").issue("server", "127.0.0.1", time.Hour)
	endpoints := "https://" + listen(t, dir, "server", nil) + ",https://" + listen(t, dir, "server", nil)
	log, _ := start(t, "gateway", "--grpc", "--listen-addr", "127.0.0.1:0", "--endpoints", endpoints)
	says(t, log, "level=WARN .*signed by a CA that we do not trust: give that CA with --cacert")
}

func TestGatewayLogsTheNameThatItLends(t *testing.T) {
	t.Chdir(t.TempDir())
	authority := newCA(t, ".", "ca")
	authority.issue("server", "127.0.0.1", time.Hour)
	authority.issue("root", "", time.Hour)
	lending := "gateway --grpc --listen-addr 127.0.0.1:0 --cacert ca.pem --cert root.pem --key root.key --lend-certificate --endpoints " + listen(t, ".", "server", nil)
	for flags, want := range map[string]string{
		"": `level=WARN msg="lending the certificate to every local client.* common_name=root .*remedy=.*--trusted-ca-file`,
		" --cert-file server.pem --key-file server.key --trusted-ca-file ca.pem": `level=INFO msg="lending the certificate .* common_name=root `,
	} {
		log, stop := start(t, strings.Fields(lending+flags)...)
		says(t, log, want)
		stop()
	}
}

func TestGatewayWarningsNameTheClient(t *testing.T) {
	members, metrics := startStubMembers(t, 2), "127.0.0.1:"+testport.Free(t)
	log, _ := start(t, "gateway", "--listen-addr", "127.0.0.1:0", "--metrics-listen", metrics, "--endpoints", members[0].address+","+members[1].address)
	address := says(t, log, `msg=listening address=(\S+)`)[1]
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	expectWarning := func(cause string, client net.Conn) {
		named := "the client at " + regexp.QuoteMeta(client.LocalAddr().String()) + " "
		says(t, log, "level=WARN .*"+named+".* cause="+cause)
		awaitPage(t, "http://"+metrics+"/health", "warning "+cause+": "+named)
	}

	withTLS := dial()
	if _, err := io.WriteString(withTLS, "\x16\x03\x01"); err != nil {
		t.Fatal(err)
	}
	says(t, log, "level=WARN .*speaks TLS.* client="+regexp.QuoteMeta(withTLS.LocalAddr().String())+" remedy=")

	listing := dial()
	channel, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return listing, nil }))
	if err != nil {
		t.Fatal(err)
	}
	defer channel.Close()
	if _, err := pb.NewClusterClient(channel).MemberList(t.Context(), &pb.MemberListRequest{}); err != nil {
		t.Fatal(err)
	}
	expectWarning("member_list", listing)
}
