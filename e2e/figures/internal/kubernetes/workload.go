package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// user sends requests to an API server and records how they went.
type user struct {
	http.Client
	url string

	mu                       sync.Mutex
	written                  []string
	answers, failed, missing int
	longest, silent          time.Duration
}

func (u *user) open(ctx context.Context, method, path, body string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, u.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Authorization": {"Bearer token"}, "Content-Type": {"application/json"}}
	resp, err := u.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= 300 {
		resp.Body.Close()
		return nil, errors.New(resp.Status)
	}
	return resp.Body, nil
}

func (u *user) call(ctx context.Context, method, path, body string) error {
	answer, err := u.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer answer.Close()
	_, err = io.Copy(io.Discard, answer)
	return err
}

const configMaps = "/api/v1/namespaces/default/configmaps"

// work reads and writes for some time, watches, and looks for what was written at the end.
func (u *user) work(ctx context.Context, lasts time.Duration) error {
	working, cancel := context.WithTimeout(ctx, lasts)
	defer cancel()
	var workers sync.WaitGroup
	for i := range 4 {
		workers.Go(func() {
			for n := 0; working.Err() == nil; n++ {
				name := fmt.Sprintf("w%d.%d", i, n)
				method, path, body := "POST", configMaps, fmt.Sprintf(`{"metadata":{"name":%q}}`, name)
				if i%2 == 1 {
					method, path, body, name = "GET", "/api/v1/namespaces/default", "", ""
				}
				began := time.Now()
				err := u.call(ctx, method, path, body)
				u.count(name, time.Since(began), err)
				time.Sleep(250 * time.Millisecond)
			}
		})
	}
	workers.Go(func() { u.watch(working) })
	workers.Wait()
	for _, name := range u.written {
		if u.call(ctx, "GET", configMaps+"/"+name, "") != nil {
			u.missing++
		}
	}
	return ctx.Err()
}

// count takes in an answer, or that there was none, and the name of what was written.
func (u *user) count(written string, took time.Duration, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.longest = max(u.longest, took)
	if err != nil {
		u.failed++
		return
	}
	u.answers++
	if written != "" {
		u.written = append(u.written, written)
	}
}

// watch measures for how long nothing was told of what is written all the time.
func (u *user) watch(ctx context.Context) {
	last, events := time.Now(), make([]byte, 64<<10)
	for ctx.Err() == nil {
		stream, err := u.open(ctx, "GET", configMaps+"?watch=true", "")
		for err == nil {
			if _, err = stream.Read(events); err == nil {
				u.silent = max(u.silent, time.Since(last))
				last = time.Now()
			}
		}
		if stream != nil {
			stream.Close()
		}
		time.Sleep(50 * time.Millisecond)
	}
	u.silent = max(u.silent, time.Since(last))
}
