package command

// Those who replace "etcd grpc-proxy start" try its command line first. They are told our equivalent. The command is not
// translated for them, because a gateway that dropped a flag such as --namespace would expose other keys.

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const (
	sameFlag     = "keep it"
	noEquivalent = "there is no equivalent"

	noClientPings     = noEquivalent + ", because the gateway has fixed times for finding lost clients"
	noMemberPings     = noEquivalent + ", because the gateway checks and pings the members by itself"
	noOwnCertificates = noEquivalent + ": issue a certificate, and give --cert-file and --key-file"
	noRegistration    = noEquivalent + ", because the gateway does not register itself in etcd"
)

// grpcProxyFlags says for each flag of "etcd grpc-proxy start" what to give the gateway.
var grpcProxyFlags = map[string]string{
	"advertise-client-url":               "keep it only if clients follow the member list, and write it as a URL, such as http://127.0.0.1:23790",
	"auto-tls":                           noOwnCertificates,
	"cacert":                             sameFlag,
	"cert":                               "keep it only if etcd requires client certificates; every client then acts with it, which --lend-certificate has to allow",
	"cert-file":                          sameFlag,
	"client-crl-file":                    sameFlag,
	"data-dir":                           noEquivalent + ", because the gateway stores nothing",
	"debug":                              "use --log-level debug",
	"dial-keepalive-time":                noMemberPings,
	"dial-keepalive-timeout":             noMemberPings,
	"discovery-srv":                      sameFlag,
	"discovery-srv-name":                 sameFlag,
	"enable-pprof":                       "keep it, and give --metrics-listen, where the profiles are served",
	"endpoints":                          sameFlag,
	"endpoints-auto-sync-interval":       "use --cluster, which follows the member list",
	"experimental-enable-grpc-logging":   noEquivalent + ": --metrics-listen serves the counts of calls",
	"experimental-leasing-prefix":        noEquivalent + ", because the gateway caches nothing",
	"experimental-serializable-ordering": noEquivalent + ": use linearizable reads where the order matters",
	"grpc-keepalive-interval":            noClientPings,
	"grpc-keepalive-min-time":            noEquivalent + ", because the gateway accepts pings at any rate",
	"grpc-keepalive-timeout":             noClientPings,
	"insecure-discovery":                 sameFlag,
	"insecure-skip-tls-verify":           noEquivalent + ": give the members' CA as --cacert",
	"key":                                "keep it if you keep --cert",
	"key-file":                           sameFlag,
	"listen-addr":                        sameFlag,
	"listen-cipher-suites":               sameFlag,
	"max-concurrent-streams":             noEquivalent + ": the limit for each connection is fixed, and --max-connections limits the connections",
	"max-recv-bytes":                     noEquivalent + ", because the gateway passes on responses of any size",
	"max-send-bytes":                     "use --max-request-bytes",
	"metrics-addr":                       "use --metrics-listen, with a host:port instead of a URL",
	"namespace":                          noEquivalent + ": keep grpc-proxy for it, with the gateway as its endpoint",
	"permit-without-stream":              noMemberPings,
	"resolver-prefix":                    noRegistration,
	"resolver-ttl":                       noRegistration,
	"self-signed-cert-validity":          noOwnCertificates,
	"tls-max-version":                    sameFlag,
	"tls-min-version":                    sameFlag,
	"trusted-ca-file":                    sameFlag,
}

func newGRPCProxyCommand() *cobra.Command {
	return &cobra.Command{
		Use: "grpc-proxy", Hidden: true, DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error { return explainGRPCProxy(args) },
	}
}

// explainGRPCProxy has a line for each flag of grpc-proxy in args. It repeats nothing else, which could be a password.
func explainGRPCProxy(args []string) error {
	lines := []string{"the equivalent of 'etcd grpc-proxy start' is 'quorumshim gateway --grpc': see 'quorumshim gateway --help'"}
	for _, argument := range args {
		flag, _, _ := strings.Cut(argument, "=")
		if name, isFlag := strings.CutPrefix(flag, "--"); isFlag && grpcProxyFlags[name] != "" {
			lines = append(lines, fmt.Sprintf("  %s: %s", flag, grpcProxyFlags[name]))
		}
	}
	return errors.New(strings.Join(lines, "\n"))
}
