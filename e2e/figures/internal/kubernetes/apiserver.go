package kubernetes

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

const startTimeout = 2 * time.Minute

// serve starts the API server and waits until it is ready.
func serve(ctx context.Context, n cluster.Network, program, dir string, etcd []string) (*user, *cluster.Process, error) {
	address, err := n.Listen("kubernetes", 6443)
	if err != nil {
		return nil, nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	text, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	keyFile, tokens := filepath.Join(dir, "key.pem"), filepath.Join(dir, "tokens")
	if err := errors.Join(
		os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: text}), 0o600),
		os.WriteFile(tokens, []byte("token,admin,1,system:masters\n"), 0o600),
	); err != nil {
		return nil, nil, err
	}
	host, port, _ := strings.Cut(address, ":")
	server, err := cluster.Spawn(exec.CommandContext(ctx, program, "--etcd-servers", strings.Join(etcd, ","),
		"--bind-address", host, "--secure-port", port, "--cert-dir", dir, "--token-auth-file", tokens, "--service-cluster-ip-range", "10.0.0.0/24",
		"--service-account-issuer", "https://kubernetes", "--service-account-key-file", keyFile, "--service-account-signing-key-file", keyFile,
		"--advertise-address", host, "--endpoint-reconciler-type", "none", // It needs no default route this way.
		"--disable-admission-plugins", "ServiceAccount"), filepath.Join(dir, "apiserver.log"))
	if err != nil {
		return nil, nil, err
	}
	u := &user{url: "https://" + address}
	u.Transport = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true} // its own certificate, on loopback
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := errors.Join(u.call(ctx, "GET", "/readyz", ""), u.call(ctx, "GET", "/api/v1/namespaces/default", ""))
		if err == nil {
			return u, server, nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-server.Done:
			text, _ := os.ReadFile(server.Log)
			return nil, nil, fmt.Errorf("kube-apiserver ended: %s", text[max(0, len(text)-2000):])
		case <-ctx.Done():
			server.Kill()
			return nil, nil, fmt.Errorf("kube-apiserver did not become ready: %w", err)
		}
	}
}
