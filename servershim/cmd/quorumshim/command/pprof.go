package command

import (
	"net/http"

	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/servershim/internal/profiling"
)

// pprofFlag is --enable-pprof.
type pprofFlag struct{ enabled bool }

func (p *pprofFlag) register(f *pflag.FlagSet) {
	f.BoolVar(&p.enabled, "enable-pprof", false, "serve Go's runtime profiles at /debug/pprof/ on --metrics-listen, without authentication")
}

// handler returns nil without the flag.
func (p *pprofFlag) handler() http.Handler {
	if !p.enabled {
		return nil
	}
	return profiling.Handler()
}
