package command

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func expectStatus(t *testing.T, url string, want int) {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		t.Errorf("%s: status %d, want %d", url, response.StatusCode, want)
	}
}

func TestPprofIsServedOnlyWithItsFlag(t *testing.T) {
	for _, d := range daemons {
		for flag, want := range map[string]int{"--log-level=info": http.StatusNotFound, "--enable-pprof": http.StatusOK} {
			t.Run(d.args+" "+flag, func(t *testing.T) {
				url := startDaemon(t, d.args, flag)
				expectStatus(t, url+"/debug/pprof/heap", want)
				expectStatus(t, url+"/debug/pprof/cmdline", http.StatusNotFound)
				expectStatus(t, url+"/debug/vars", http.StatusNotFound) // expvar has the command line too.
			})
		}
	}
}

func TestPprofNeedsTheMetricsPort(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), eventTimeout)
	defer cancel()
	for _, d := range daemons {
		cmd := newCommand()
		cmd.SetArgs(append(strings.Fields(d.args), listen(t, "", "", nil), "--enable-pprof"))
		cmd.SetErr(io.Discard)
		if err := cmd.ExecuteContext(ctx); err == nil || !strings.Contains(err.Error(), "--enable-pprof needs --metrics-listen") {
			t.Errorf("%s: got %v", d.args, err)
		}
	}
}

func TestNoProfileShowsTheCommandLine(t *testing.T) {
	const password = "not-for-profiles"
	usual := os.Args
	t.Cleanup(func() { os.Args = usual })
	os.Args = append(slices.Clone(usual), "--password="+password)
	names := strings.Fields(readProfile(t, ""))
	if !slices.Contains(names, "heap") || !slices.Contains(names, "profile") {
		t.Fatalf("the index lists %v", names)
	}
	for _, name := range append(names, "cmdline", "") {
		for _, query := range []string{"", "?debug=2"} {
			if profile := readProfile(t, name+query); profile == "" || strings.Contains(profile, password) {
				t.Errorf("%s%s is empty or shows the password", name, query)
			}
		}
	}
}

// readProfile cuts a recording short, and decompresses the response.
func readProfile(t *testing.T, path string) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	page := httptest.NewRecorder()
	(&pprofFlag{enabled: true}).handler().ServeHTTP(page, httptest.NewRequestWithContext(ctx, http.MethodGet, "/debug/pprof/"+path, nil))
	compressed, err := gzip.NewReader(bytes.NewReader(page.Body.Bytes()))
	if err != nil {
		return page.Body.String()
	}
	plain, err := io.ReadAll(compressed)
	if err != nil {
		t.Fatal(err)
	}
	return string(plain)
}

// This package imports the gateway, the shim and the picker.
func TestImportersGainNoPprofRoute(t *testing.T) {
	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, "/debug/pprof/cmdline", nil)); pattern != "" {
		t.Errorf("http.DefaultServeMux serves %s: do not import net/http/pprof", pattern)
	}
}
