package main

import (
	"context"
	"flag"
	"fmt"
	"io"

	harness "github.com/quorumwise/quorumwise/e2e/figures/internal/kubernetes"
)

var apiserver = flag.String("apiserver", "kube-apiserver", "`path` of kube-apiserver, for the figure kubernetes")

func kubernetes(ctx context.Context, dir string, out io.Writer) error {
	if err := harness.Measure(ctx, *apiserver, dir, out); err != nil {
		return fmt.Errorf("--apiserver %s: %w", *apiserver, err)
	}
	return nil
}
