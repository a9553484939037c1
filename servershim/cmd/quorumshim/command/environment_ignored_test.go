package command

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func TestIgnoredSettingsAreNamed(t *testing.T) {
	socket := "LISTEN_FDS=1 LISTEN_PID=" + strconv.Itoa(os.Getpid())
	for _, tt := range []struct{ name, variables, command, want string }{
		{"in use", "QUORUMSHIM_LISTEN=127.0.0.1:1 QUORUMSHIM_DRAIN_TIME=60s", "serve", ""},
		{"overridden", "QUORUMSHIM_LISTEN=127.0.0.1:1", "serve --listen :1", "QUORUMSHIM_LISTEN"},
		{"overridden password", "QUORUMSHIM_PASSWORD=secret", "serve --password-file f", "QUORUMSHIM_PASSWORD"},
		{"overridden login", "QUORUMSHIM_USER=a:secret", "gateway --user b:secret", "QUORUMSHIM_USER"},
		{"overridden mode", "QUORUMSHIM_GRPC=false", "gateway --grpc", "QUORUMSHIM_GRPC"},
		{"repeated", "QUORUMSHIM_ENDPOINTS=a:1,b:1", "gateway --endpoints a:1,b:1", ""},
		{"empty", "QUORUMSHIM_LISTEN= QUORUMSHIM_OTHER=", "serve --listen :1", ""},
		{"misspelled", "QUORUMSHIM_PASWORD=secret", "serve", "QUORUMSHIM_PASWORD"},
		{"of another command", "QUORUMSHIM_LISTEN=:1", "gateway", "QUORUMSHIM_LISTEN"},
		{"of etcdctl", "ETCDCTL_USER=root:secret ETCDCTL_API=3", "gateway", "ETCDCTL_USER"},
		{"of Kubernetes", "QUORUMSHIM_SERVICE_HOST=a QUORUMSHIM_PORT=tcp://a:1 QUORUMSHIM_GATEWAY_PORT_1_TCP_ADDR=a", "serve", ""},
		{"like one of Kubernetes", "QUORUMSHIM_PORT=1", "serve", "QUORUMSHIM_PORT"},
		{"peers unused", "QUORUMSHIM_PEER_SHIMS=a:1", "serve", "QUORUMSHIM_PEER_SHIMS"},
		{"peers in use", "QUORUMSHIM_PEER_SHIMS=a:1", "serve --move-slow-leader", ""},
		{"address and socket", socket + " QUORUMSHIM_LISTEN_ADDR=:1", "gateway", "QUORUMSHIM_LISTEN_ADDR"},
		{"default address and socket", socket, "gateway --listen-addr 127.0.0.1:23790", "--listen-addr"},
		{"socket alone", socket, "gateway", ""},
		{"two sockets", socket + " LISTEN_FDS=2", "gateway", "ListenStream"},
		{"socket of another process", "LISTEN_FDS=1 LISTEN_PID=0 QUORUMSHIM_LISTEN_ADDR=:1", "gateway", ""},
		{"certificate of the relay", "QUORUMSHIM_CERT_FILE=a QUORUMSHIM_KEY_FILE=b", "gateway --grpc=false", "QUORUMSHIM_CERT_FILE QUORUMSHIM_KEY_FILE"},
		{"certificate of the gRPC mode", "QUORUMSHIM_CERT_FILE=a", "gateway --grpc", ""},
		{"preference of the gRPC mode", "QUORUMSHIM_PREFER=leader", "gateway --grpc", "QUORUMSHIM_PREFER"},
		{"two names of the CA", "QUORUMSHIM_CACERT=a QUORUMSHIM_TRUSTED_CA_FILE=b", "gateway --grpc=false", "QUORUMSHIM_CACERT"},
		{"two CAs", "QUORUMSHIM_CACERT=a QUORUMSHIM_TRUSTED_CA_FILE=b", "gateway --grpc", ""},
		{"endpoints and SRV", "QUORUMSHIM_ENDPOINTS=a:1", "gateway --discovery-srv b", "QUORUMSHIM_ENDPOINTS"},
		{"no SRV", "QUORUMSHIM_DISCOVERY_SRV_NAME=a", "gateway", "QUORUMSHIM_DISCOVERY_SRV_NAME"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			setVariables(t, tt.variables)
			log, cmd := new(output), newCommand()
			cmd.SetErr(log)
			// The invalid timeout ends the command before it opens a socket.
			execute(t.Context(), cmd, strings.Fields(tt.command+" --dial-timeout 0"))
			var named []string
			for _, match := range regexp.MustCompile(`level=WARN .* setting=(\S+) reason=`).FindAllStringSubmatch(log.String(), -1) {
				named = append(named, match[1])
			}
			if strings.Join(named, " ") != tt.want || strings.Contains(log.String(), "secret") {
				t.Errorf("want warnings of %q and no password in:\n%s", tt.want, log)
			}
		})
	}
}
