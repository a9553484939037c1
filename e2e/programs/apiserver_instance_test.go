//go:build acceptance && linux

package programs

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
)

// configMaps is the path of the objects that the tests read, write and watch.
const configMaps = "/api/v1/namespaces/default/configmaps"

// apiServer is an instance of kube-apiserver, and a client of it.
type apiServer struct {
	*instance
	url    string
	client *http.Client
}

// launchAPIServer gives kube-apiserver the flags for etcd that kubeadm does. It does not wait, because a start takes long.
func launchAPIServer(in *instance, program string) *apiServer {
	address := in.listen(in.name, 6443)
	host, port, err := net.SplitHostPort(address)
	must(in, err)
	etcdClient, err := in.cluster.IssueCert("kube-apiserver-etcd-client")
	must(in, err)
	serving := in.cluster.Members()[0].Certs() // It also names 127.0.0.1.
	in.process = in.spawn(in.name, command(in.TempDir(), program,
		"--etcd-servers=https://"+strings.Join(in.endpoints, ",https://"), "--etcd-prefix=/"+in.name,
		"--etcd-cafile="+etcdClient.CA, "--etcd-certfile="+etcdClient.Cert, "--etcd-keyfile="+etcdClient.Key,
		"--bind-address="+host, "--secure-port="+port, "--advertise-address="+host, "--endpoint-reconciler-type=none",
		"--tls-cert-file="+serving.Cert, "--tls-private-key-file="+serving.Key, "--client-ca-file="+serving.CA,
		"--service-cluster-ip-range=10.0.0.0/24", "--service-account-issuer=https://kubernetes",
		"--service-account-key-file="+serving.Cert, "--service-account-signing-key-file="+serving.Key))

	tlsConfig, err := in.cluster.Certs().Config()
	must(in, err)
	transport := &http.Transport{TLSClientConfig: tlsConfig, ForceAttemptHTTP2: true}
	in.Cleanup(transport.CloseIdleConnections)
	return &apiServer{instance: in, url: "https://" + address, client: &http.Client{Transport: transport}}
}

func (a *apiServer) call(ctx context.Context, method, path, body string) error {
	_, err := requestWith(ctx, a.client, method, a.url+path, body, "Content-Type", "application/json")
	return err
}

// startWork waits until the API server is ready. It then reads and writes one ConfigMap, and watches another. A read
// without a resource version goes to etcd, and not to the API server's cache.
func (a *apiServer) startWork() {
	a.await(a.name+" is ready", func() bool { return a.call(a.Context(), http.MethodGet, "/readyz", "") == nil })
	const object = `{"metadata": {"name": "work"}, "data": {"count": "%d"}}`
	count := 0
	a.await(a.name+" creates a ConfigMap", func() bool {
		return a.call(a.Context(), http.MethodPost, configMaps, fmt.Sprintf(object, count)) == nil
	})
	a.work(writes, func(ctx context.Context) error {
		count++ // The API server does not send a write that changes nothing to etcd.
		return a.call(ctx, http.MethodPut, configMaps+"/work", fmt.Sprintf(object, count))
	})
	a.work(reads, func(ctx context.Context) error { return a.call(ctx, http.MethodGet, configMaps+"/work", "") })

	// The feed writes to etcd, as the API server of another host would.
	a.feed = &feed{
		key:    "/" + a.name + "/configmaps/default/feed",
		format: `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "feed", "namespace": "default"}, "data": {"version": "%d"}}`,
	}
	a.repeat(pause, func(ctx context.Context) { a.record(changes, a.watchFeed(ctx)) })
	a.startFeed(pause)
}

// watchFeed returns why its watch has ended. That counts as a failure, because it makes a controller list again.
func (a *apiServer) watchFeed(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.url+configMaps+"?watch=true&fieldSelector=metadata.name=feed", nil)
	if err != nil {
		return err
	}
	resp, err := a.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the watch was refused with status %d", resp.StatusCode)
	}
	events := json.NewDecoder(resp.Body)
	for {
		var event configMapEvent
		err := events.Decode(&event)
		if err != nil {
			return fmt.Errorf("the watch has ended: %w", err)
		}
		version, err := strconv.ParseInt(event.Object.Data["version"], 10, 64)
		if err != nil {
			return fmt.Errorf("the watch has an event of type %s without a version: %s", event.Type, event.Object.Message)
		}
		a.observe(version)
	}
}

// configMapEvent has those fields of a watch event that the tests read.
type configMapEvent struct {
	Type   string
	Object struct {
		Data    map[string]string
		Message string // Only an event of type ERROR has it.
	}
}
