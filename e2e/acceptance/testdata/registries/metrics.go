package main

import (
	"expvar"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// These registries have a file of their own, because importing their packages already registers names.
func init() {
	expvar.Do(func(v expvar.KeyValue) { fmt.Println("expvar", v.Key) })

	// Gather would omit a vector that has no series yet.
	descriptions := make(chan *prometheus.Desc)
	go func() {
		defer close(descriptions)
		prometheus.DefaultRegisterer.(*prometheus.Registry).Describe(descriptions)
	}()
	for description := range descriptions {
		fmt.Println("metric", strings.Split(description.String(), `"`)[1])
	}
}
