package client_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/quorumwise/quorumwise/client"
)

// etcd starts a cluster of one member for an example. A real program uses the endpoints of its own cluster instead.
func etcd() (endpoint string, stop func()) {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		panic(err)
	}
	c := embed.NewConfig()
	c.Dir, c.LogLevel = dir, "panic"
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.ListenClientUrls, c.AdvertiseClientUrls = anyPort, anyPort
	c.ListenPeerUrls, c.AdvertisePeerUrls = anyPort, anyPort
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	e, err := embed.StartEtcd(c)
	if err != nil {
		panic(err)
	}
	<-e.Server.ReadyNotify()
	return e.Clients[0].Addr().String(), func() {
		e.Close()
		os.RemoveAll(dir)
	}
}

// New replaces clientv3.New, and the client that it returns is used as before.
func ExampleNew() {
	endpoint, stop := etcd()
	defer stop()

	// List every member of your cluster, so that the client has one to fail over to.
	cli, err := client.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer cli.Close()

	// A call waits during an election, so give it a deadline.
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if _, err := cli.Put(ctx, "greeting", "hello"); err != nil {
		panic(err)
	}
	resp, err := cli.Get(ctx, "greeting")
	if err != nil {
		panic(err)
	}
	fmt.Println(string(resp.Kvs[0].Value))
	// Output: hello
}

// A program can tell warnings apart by their cause. This one accepts a cluster of one member, and reports anything else.
func ExampleWarnings() {
	endpoint, stop := etcd()
	defer stop()
	cli, err := client.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer cli.Close()
	// The client examines its endpoints in the background.
	for i := 0; i < 1000 && len(client.Warnings(cli)) == 0; i++ {
		time.Sleep(10 * time.Millisecond)
	}
	for _, w := range client.Warnings(cli) {
		switch w.Cause {
		case client.CauseSingleMember:
			fmt.Println("a development cluster has no failover")
		default:
			fmt.Printf("%s: %s; %s\n", w.Cause, w.Detail, w.Remedy)
		}
	}
	// Output: a development cluster has no failover
}

// Health tells which members are avoided, and why. Suspect, unhealthy and excluded ones get no new
// calls while another one is usable. An only endpoint stays unknown, because there is none to compare it with.
func ExampleHealth() {
	endpoint, stop := etcd()
	defer stop()
	cli, err := client.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer cli.Close()
	for _, m := range client.Health(cli) {
		fmt.Println(m.State)
		if m.State != client.Healthy {
			slog.Info("etcd member is not known to be healthy", "endpoint", m.Endpoint, "reason", m.Reason)
		}
	}
	// Output: unknown
}

// A readiness probe takes this process out of service while it reaches no quorum, and says why.
func ExampleReady() {
	endpoint, stop := etcd()
	defer stop()
	cli, err := client.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer cli.Close()

	readyz := func(w http.ResponseWriter, r *http.Request) {
		if err := client.Ready(r.Context(), cli); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}

	response := httptest.NewRecorder() // In a server: http.HandleFunc("GET /readyz", readyz)
	readyz(response, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	fmt.Println(response.Code, response.Body)
	// Output: 200 ok
}

// Changes replaces a loop that polls Health and Warnings.
func ExampleChanges() {
	endpoint, stop := etcd()
	defer stop()
	cli, err := client.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer cli.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for status := range client.Changes(ctx, cli) {
		for _, m := range status.Members {
			if m.State == client.Unhealthy {
				fmt.Println("avoiding", m.Endpoint, "because", m.Reason)
			}
		}
		if len(status.Warnings) > 0 {
			fmt.Println("unprotected:", status.Warnings[0].Cause)
			return
		}
	}
	// Output: unprotected: single_member
}
