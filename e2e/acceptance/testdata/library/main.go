// Library is for the CI step mixed, which builds it with the current library and with that of the last release. It takes
// endpoints, and keeps printing a line with the result of a write and the number of members in each state.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
)

func main() {
	cli, err := client.New(clientv3.Config{Endpoints: os.Args[1:]})
	if err != nil {
		log.Fatal(err)
	}
	for range time.Tick(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_, err := cli.Put(ctx, "library", "value")
		cancel()
		states, draining := map[client.State]int{}, 0
		for _, m := range client.Health(cli) {
			states[m.State]++
			if m.Draining {
				draining++
			}
		}
		fmt.Printf("written=%t healthy=%d unhealthy=%d draining=%d\n", err == nil, states[client.Healthy], states[client.Unhealthy], draining)
	}
}
