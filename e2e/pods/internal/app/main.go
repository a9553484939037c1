// Command app is for the tests in e2e/pods, and is the application in their pods. It writes, reads, watches and keeps a
// lease. On port 8080, it serves its tally at /tally and the library's metrics at /metrics, and makes large reads when
// asked at /read.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
)

var (
	endpoints = flag.String("endpoints", "", "etcd's URLs, with commas between them")
	library   = flag.Bool("library", false, "use package client instead of the official client")
	resolve   = flag.String("resolve", "", "note when this name first resolves")
	pause     = flag.Duration("pause", 200*time.Millisecond, "the time between two writes")
	deadline  = flag.Duration("deadline", callTimeout, "the timeout of each write")
	once      = flag.Bool("once", false, "follow the member list, make one write, and exit")
)

func main() {
	flag.Parse()
	log.SetFlags(log.Lmicroseconds)
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	cli, err := newClient()
	if err != nil {
		return err
	}
	defer cli.Close()
	if *once {
		return writeOnce(cli)
	}
	w := startWorkload(cli, *pause, *deadline, *resolve)
	registry := prometheus.NewRegistry()
	registry.MustRegister(client.Metrics()...)
	http.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	http.HandleFunc("/tally", func(page http.ResponseWriter, _ *http.Request) { json.NewEncoder(page).Encode(w.takeTally()) })
	http.HandleFunc("/read", func(page http.ResponseWriter, r *http.Request) {
		readers, err := strconv.Atoi(r.FormValue("readers"))
		if err == nil {
			err = readLargeRange(r.Context(), cli, readers)
		}
		if err != nil {
			http.Error(page, err.Error(), http.StatusInternalServerError)
		}
	})
	return http.ListenAndServe(":8080", nil)
}

func newClient() (*clientv3.Client, error) {
	cfg := clientv3.Config{Endpoints: strings.Split(*endpoints, ","), Logger: zap.NewNop()}
	if *library {
		return client.New(cfg)
	}
	return clientv3.New(cfg)
}

// writeOnce prints the endpoints to which the member list has led.
func writeOnce(cli *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if err := cli.Sync(ctx); err != nil {
		return err
	}
	fmt.Println(strings.Join(cli.Endpoints(), " "))
	_, err := cli.Put(ctx, "once", "")
	return err
}

// readLargeRange reads a range of 32 MiB so many times at once. It first writes the keys that are missing.
func readLargeRange(ctx context.Context, cli *clientv3.Client, readers int) error {
	const prefix, keys = "large/", 32
	existing, err := cli.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	for i := existing.Count; i < keys; i++ {
		if _, err := cli.Put(ctx, fmt.Sprint(prefix, i), strings.Repeat("x", 1<<20)); err != nil {
			return err
		}
	}
	var reading sync.WaitGroup
	errs := make([]error, readers)
	for i := range errs {
		reading.Go(func() { _, errs[i] = cli.Get(ctx, prefix, clientv3.WithPrefix()) })
	}
	reading.Wait()
	return errors.Join(errs...)
}
