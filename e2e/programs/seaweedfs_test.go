//go:build acceptance && linux

package programs

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

func TestSeaweedFS(t *testing.T) {
	weed := setting(t, "QUORUMWISE_SEAWEEDFS")
	compare(t, program{
		start:         func(in *instance) { startSeaweedFS(in, weed) },
		cluster:       cluster.Config{TLS: true, Auth: true},
		cutLength:     20 * time.Second,
		failoverLimit: slowFailover,
	})
}

// startSeaweedFS runs a master, a volume server and a filer in one process. It then uploads a file and lists its
// directory over and over. The filer keeps both in etcd.
func startSeaweedFS(in *instance, weed string) {
	home, certs := in.TempDir(), in.cluster.Certs()
	config := replace(in, recipe(in, "SeaweedFS"), pageGateway, strings.Join(in.endpoints, ","), `"seaweedfs."`, strconv.Quote(in.name+"."),
		"USER", cluster.AppUser, "PASSWORD", cluster.AppPassword, "ca.pem", certs.CA)
	if in.isDirect() {
		// The members require a client certificate, which the gateway lends to its own clients.
		config += fmt.Sprintf("tls_client_crt_file = %q\ntls_client_key_file = %q\n", certs.Cert, certs.Key)
	}
	must(in, os.WriteFile(filepath.Join(home, "filer.toml"), []byte(config), 0o600))

	args := []string{"-logtostderr", "server", "-filer", "-dir", home, "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=16", "-volume.max=16", "-volume.minFreeSpace=0",
		"-filer.localSocket", filepath.Join(home, "filer.sock")}
	const filerPort, grpcOffset = 8888, 10000
	for server, port := range map[string]cluster.Port{"master": 9333, "volume": 8080, "filer": filerPort} {
		grpcPort := in.port(port + grpcOffset)
		args = append(args, "-"+server+".port", in.port(port), "-"+server+".port.grpc", grpcPort)
		// Each server also opens a Unix socket, whose path no flag sets. A killed process leaves the file behind.
		in.Cleanup(func() { os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%s.sock", server, grpcPort)) })
	}
	in.process = in.spawn(in.name, command(home, weed, args...))

	// Each request has a connection of its own. On one that has been open for long, the filer cancels its own
	// requests and answers 404, also when it is connected to etcd directly.
	directory := "http://" + in.listen(in.name, filerPort) + "/orders/"
	in.work(writes, func(ctx context.Context) error {
		_, err := request(ctx, http.MethodPut, directory+"greeting", "hello", "Connection", "close")
		return err
	})
	in.work(reads, func(ctx context.Context) error {
		list, err := request(ctx, http.MethodGet, directory, "", "Accept", "application/json", "Connection", "close")
		if err == nil && !strings.Contains(list, `"/orders/greeting"`) {
			return fmt.Errorf("the list lacks the file: %s", list)
		}
		return err
	})
}
