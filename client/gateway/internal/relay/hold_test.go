package relay

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestWhenAHoldEnds(t *testing.T) {
	sent := time.Unix(1000, 0) // All other times count from the client's last bytes.
	const ms = time.Millisecond
	for _, tt := range []struct {
		name, members, endpoint string
		since, want             time.Duration
	}{
		{"unhealthy", "uh", "a", 400 * ms, 7000 * ms},
		{"excluded without a quorum", "eh", "a", 0, 7000 * ms},
		{"no longer a member", "hh", "old", 0, 7000 * ms},
		{"draining", "dh", "a", -5000 * ms, 500 * ms},
		{"draining since later", "dh", "a", 100 * ms, 600 * ms},
		{"draining since the request timeout", "dh", "a", 9000 * ms, 7000 * ms},
		{"healthy again", "hh", "a", 4000 * ms, 4500 * ms},
		{"a load balancer with a draining member", "dhh", "shared", 0, 500 * ms},
		{"a load balancer with a lost member", "duh", "shared", 0, 7000 * ms},
	} {
		v := View{Members: membersIn(tt.members), Shared: []string{"shared"}}
		for i := range v.Members {
			v.Members[i].Since = sent.Add(tt.since)
		}
		if got := v.holdEnd(link{endpoint: tt.endpoint, lastRequest: sent}).Sub(sent); got != tt.want {
			t.Errorf("%s: the hold ends after %v, want %v", tt.name, got, tt.want)
		}
	}
}

// runRelay returns a relay that prefers member a, and a function that gives the members the states of [membersIn].
func runRelay(t *testing.T, dial func(context.Context, string) (net.Conn, error)) (r *Relay, setStates func(string)) {
	r = New(Config{Prefer: First, MaxConnections: 10, Dial: dial})
	go r.Run(t.Context())
	setStates = func(initials string) {
		members := membersIn(initials)
		for i := range members {
			members[i].Since = time.Now()
		}
		r.SetView(View{Members: members, First: "a"})
	}
	setStates("hh")
	return r, setStates
}

// relayedPair returns both ends of a connection through the relay to member a, which has received a write.
func relayedPair(t *testing.T) (client, member net.Conn, setStates func(string)) {
	client, accepted := net.Pipe()
	dialled, member := net.Pipe()
	r, setStates := runRelay(t, func(context.Context, string) (net.Conn, error) { return dialled, nil })
	go r.Serve(t.Context(), accepted)
	go io.WriteString(client, "write")
	expectRead(t, member, "write")
	return client, member, setStates
}

func expectRead(t *testing.T, conn net.Conn, want string) {
	t.Helper()
	buffer := make([]byte, 100)
	if n, err := conn.Read(buffer); string(buffer[:n]) != want {
		t.Fatalf("read %q and %v, want %q", buffer[:n], err, want)
	}
}

// expectEnd requires that a connection delivers nothing more, and ends after a time.
func expectEnd(t *testing.T, conn net.Conn, after time.Duration) {
	t.Helper()
	began := time.Now()
	rest, _ := io.ReadAll(conn)
	if took := time.Since(began); len(rest) > 0 || took < after || took > after+reviewInterval {
		t.Errorf("got %q and the end after %v, want only the end after %v", rest, took, after)
	}
}

func TestHeldConnectionPassesOnlyResponsesUntilTheRequestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, member, setStates := relayedPair(t)
		time.Sleep(time.Second)
		setStates("uh")
		io.WriteString(client, "next write")
		go io.WriteString(member, "response")
		expectRead(t, client, "response")
		expectEnd(t, member, 6*time.Second)
		expectEnd(t, client, 0)
	})
}

func TestHoldIsNotLiftedWhenTheMemberRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, member, setStates := relayedPair(t)
		setStates("uh")
		time.Sleep(2 * time.Second)
		setStates("hh")
		io.WriteString(client, "next write")
		expectEnd(t, member, quorumWriteTime)
	})
}

func TestIdleConnectionIsNotHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _, setStates := relayedPair(t)
		time.Sleep(requestTimeout)
		setStates("uh")
		expectEnd(t, client, 0)
	})
}

func TestHoldEndsWhenTheClientLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, member, setStates := relayedPair(t)
		setStates("uh")
		client.Close()
		expectEnd(t, member, 0)
	})
}

func TestHTTPRequestInFlightIsAnsweredAndTheNextOneDoesNotWait(t *testing.T) {
	for _, answerAfter := range []time.Duration{0, 3050 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			listeners := map[string]*fakemember.Listener{"a": fakemember.Listen(), "b": fakemember.Listen()}
			for name, lis := range listeners {
				member := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					if name == "a" {
						time.Sleep(answerAfter)
					}
					io.WriteString(w, name)
				})}
				go member.Serve(lis)
				defer member.Close()
			}
			r, setStates := runRelay(t, func(ctx context.Context, name string) (net.Conn, error) { return listeners[name].DialContext(ctx) })
			client := r.NewHTTPClient()
			defer client.Close()
			put := func() string {
				response := httptest.NewRecorder()
				client.ServeHTTP(response, httptest.NewRequest(http.MethodPut, "/v2/keys/a", strings.NewReader("value=1")))
				return response.Body.String()
			}
			first := make(chan string)
			go func() { first <- put() }()
			time.Sleep(time.Second)
			setStates("uh")
			answered := <-first
			began := time.Now()
			if answered += put(); answered != "ab" || time.Since(began) != 0 {
				t.Errorf("the members %q have answered, the second after %v, want a and then b at once", answered, time.Since(began))
			}
		})
	}
}

func TestOnlyHTTPRequestsThatCanWriteAreHeld(t *testing.T) {
	for _, tt := range []struct {
		method, upgrade string
		want            time.Duration
	}{{http.MethodGet, "", 0}, {http.MethodPut, "", requestTimeout}, {http.MethodGet, "websocket", requestTimeout}} {
		synctest.Test(t, func(t *testing.T) {
			dialled, member := net.Pipe()
			r, setStates := runRelay(t, func(context.Context, string) (net.Conn, error) { return dialled, nil })
			request := httptest.NewRequest(tt.method, "/", nil)
			request.ProtoMajor = 2 // A failure in HTTP/1 would abort the handler.
			request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {tt.upgrade}}
			go r.NewHTTPClient().ServeHTTP(httptest.NewRecorder(), request)
			if _, err := http.ReadRequest(bufio.NewReader(member)); err != nil {
				t.Fatal(err)
			}
			setStates("uh")
			expectEnd(t, member, tt.want)
		})
	}
}
