// Package profiling is for the command line, and serves the runtime's profiles for "go tool pprof" and "go tool trace".
//
// It stands in for net/http/pprof, whose import alone adds routes to http.DefaultServeMux in every program that imports
// our command. One of them shows the command line, which can hold a password.
package profiling

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"time"
)

// writeTimeout is how long a client has to read a recording after its end.
const writeTimeout = 30 * time.Second

// Handler serves the paths under /debug/pprof/.
func Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /debug/pprof/{$}", serveIndex)
	mux.Handle("GET /debug/pprof/profile", recorder{start: pprof.StartCPUProfile, stop: pprof.StopCPUProfile, defaultSeconds: "30"})
	mux.Handle("GET /debug/pprof/trace", recorder{start: trace.Start, stop: trace.Stop, defaultSeconds: "1"})
	mux.HandleFunc("GET /debug/pprof/{name}", serveSnapshot)
	return mux
}

func serveIndex(w http.ResponseWriter, _ *http.Request) {
	for _, profile := range pprof.Profiles() {
		fmt.Fprintln(w, profile.Name())
	}
	fmt.Fprintln(w, "profile\ntrace")
}

// serveSnapshot sends a profile that the runtime keeps at all times.
func serveSnapshot(w http.ResponseWriter, r *http.Request) {
	profile := pprof.Lookup(r.PathValue("name"))
	switch {
	case profile == nil:
		refuse(w, http.StatusNotFound, "unknown profile: /debug/pprof/ lists them")
	case r.FormValue("seconds") != "":
		refuse(w, http.StatusBadRequest, "only profile and trace take seconds: compare two snapshots with pprof's -diff_base")
	default:
		if gc, _ := strconv.Atoi(r.FormValue("gc")); gc > 0 {
			runtime.GC()
		}
		debug, _ := strconv.Atoi(r.FormValue("debug"))
		_ = profile.WriteTo(w, debug) // It fails only if the client has left.
	}
}

// recorder serves a profile that is recorded on request. The runtime makes one of each kind at a time.
type recorder struct {
	start          func(io.Writer) error
	stop           func()
	defaultSeconds string
}

// ServeHTTP implements http.Handler.
func (c recorder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	seconds, err := strconv.ParseUint(cmp.Or(r.FormValue("seconds"), c.defaultSeconds), 10, 16)
	if err != nil || seconds == 0 {
		refuse(w, http.StatusBadRequest, "seconds: want a whole number from 1 to 65535")
		return
	}
	duration := time.Duration(seconds) * time.Second
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(duration + writeTimeout)) // The server's is meant for a scrape.
	w.Header().Set("Content-Type", "application/octet-stream")
	if err := c.start(w); err != nil {
		refuse(w, http.StatusConflict, err.Error())
		return
	}
	defer c.stop()
	select {
	case <-time.After(duration):
	case <-r.Context().Done():
	}
}

// refuse sets the header without which "go tool pprof" would hide the reason.
func refuse(w http.ResponseWriter, status int, reason string) {
	w.Header().Set("X-Go-Pprof", "1")
	http.Error(w, reason, status)
}
