package command

// Without --grpc or --grpc=false, the gateway forwards calls only where that gives no client a permission that it
// lacks through the relay. The default thus never terminates TLS, and never lends a certificate.

import (
	"fmt"
	"log/slog"
	"net"
	"slices"

	"github.com/spf13/pflag"
)

// relayReason says why the default is the TCP relay. It is empty if the default is to forward calls.
type relayReason string

// log writes nothing unless the default has chosen the relay.
func (r relayReason) log(log *slog.Logger) {
	if r != "" {
		log.Info("relaying TCP, so a failover closes connections; with --grpc, connections, watches and leases would survive it, but etcd would not see the clients' certificates",
			"reason", string(r))
	}
}

// certificateFlags show that TLS is in use on one side of the gateway. --trusted-ca-file precedes --cacert, to which the
// relay copies its value.
var certificateFlags = []string{"cert", "key", "trusted-ca-file", "cacert", "cert-file", "key-file", "lend-certificate"}

// chooseMode sets the mode unless the user has. It returns a reason only if it has chosen the relay.
func (o *gatewayOptions) chooseMode(flags *pflag.FlagSet) relayReason {
	if flags.Changed("grpc") {
		return ""
	}
	if reason := o.settingThatNeedsRelay(flags); reason != "" {
		return reason
	}
	address, isLoopback := loopbackAddress(o.config.ListenAddr)
	if !isLoopback {
		return "it does not listen on a loopback address"
	}
	o.config.ListenAddr = address.String() // A second lookup of a name could yield another address.
	o.grpc.enabled = true
	return ""
}

// settingThatNeedsRelay counts a variable like its flag.
func (o *gatewayOptions) settingThatNeedsRelay(flags *pflag.FlagSet) relayReason {
	hasValue := func(name string) bool { return flags.Lookup(name).Value.String() != flags.Lookup(name).DefValue }
	if i := slices.IndexFunc(certificateFlags, hasValue); i >= 0 {
		return relayReason(fmt.Sprintf("the certificate setting %s is given", settingName(flags.Lookup(certificateFlags[i]))))
	}
	if secure, _ := o.usesTLS(); secure { // The gateway reports invalid endpoints in either mode.
		return "the members speak TLS"
	}
	if prefer := flags.Lookup("prefer"); prefer.Changed {
		return relayReason(settingName(prefer) + " is given, which applies only to relayed connections")
	}
	return ""
}

// loopbackAddress returns the address that the gateway will listen on, if that is a loopback address. A socket that
// systemd passes takes the place of listenAddr.
func loopbackAddress(listenAddr string) (address *net.TCPAddr, isLoopback bool) {
	if passedSockets() > 0 {
		address = firstPassedAddress()
	} else {
		address, _ = net.ResolveTCPAddr("tcp", listenAddr) // Listening reports the same error.
	}
	return address, address != nil && address.IP.IsLoopback()
}
