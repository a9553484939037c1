package bench

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// GatewayClients runs the scenarios of both modes of the gateway with every client that is installed.
func GatewayClients(ctx context.Context, c Config) error {
	clients := []string{""}
	for _, name := range slices.Sorted(maps.Keys(load.Others)) {
		if check := load.Others[name]; exec.Command(check[0], check[1:]...).Run() == nil {
			clients = append(clients, name)
		} else {
			fmt.Fprintf(c.Out, "%s is not installed and left out: %q fails.\n", name, check)
		}
	}
	var rows []failoverRow
	for _, sc := range scenario.List {
		for _, client := range clients {
			if sc.Gateway != nil && sc.Writers == 0 && !sc.LockRPCs {
				rows = append(rows, failoverRow{scenario: sc.Name, client: client})
			}
		}
	}
	return measureFailover(ctx, c, rows, scenario.Once)
}
