//go:build acceptance

package acceptance

import (
	"bufio"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/textproto"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These tests send the same bytes to a member and to a gateway in front of an equal member, and compare what comes back,
// down to the chunks of a stream. They run on the etcd of -watch-etcd.

// quietTime is how long a stream has to be silent to count as open.
const quietTime = 300 * time.Millisecond

// jsonTranscript records the responses of one server.
type jsonTranscript struct {
	*testing.T
	address string
	host    string
	token   string
	lines   []string

	isBefore36 bool
}

// rawResponse is read without net/http, which would hide the chunks.
type rawResponse struct {
	conn   net.Conn
	reader *textproto.Reader
	status string
	header textproto.MIMEHeader
}

func (s *jsonTranscript) sendRaw(request string) *rawResponse {
	s.Helper()
	conn, err := net.Dial("tcp", s.address)
	must(s, err)
	s.Cleanup(func() { conn.Close() })
	must(s, conn.SetDeadline(time.Now().Add(setupTimeout)))
	_, err = io.WriteString(conn, request)
	must(s, err)
	r := &rawResponse{conn: conn, reader: textproto.NewReader(bufio.NewReader(conn))}
	for r.status == "" || strings.Contains(r.status, " 100 ") {
		r.status, err = r.reader.ReadLine()
		must(s, err)
		r.header, err = r.reader.ReadMIMEHeader()
		must(s, err)
	}
	return r
}

func (s *jsonTranscript) send(method, path, body string, headers ...string) *rawResponse {
	s.Helper()
	headers = append(headers, "Host: "+s.host, fmt.Sprint("Content-Length: ", len(body)))
	if s.token != "" {
		headers = append(headers, "Authorization: "+s.token)
	}
	return s.sendRaw(fmt.Sprintf("%s %s HTTP/1.1\r\n%s\r\n\r\n%s", method, path, strings.Join(headers, "\r\n"), body))
}

// head returns the status and the headers that mean something to a client.
func (r *rawResponse) head() string {
	head := r.status
	for _, name := range slices.Sorted(maps.Keys(r.header)) {
		if strings.HasPrefix(name, "Access-Control-") || slices.Contains([]string{"Content-Type", "Www-Authenticate", "Allow", "Upgrade", "Location"}, name) {
			head += fmt.Sprintf("; %s: %v", name, r.header[name])
		}
	}
	return head
}

// chunks reads the wanted number of chunks, and then on until the body ends or is silent.
func (r *rawResponse) chunks(t *testing.T, wanted int) (chunks []string, isOpen bool) {
	if r.header.Get("Transfer-Encoding") == "" {
		body := io.Reader(r.reader.R)
		if length, err := strconv.Atoi(r.header.Get("Content-Length")); err == nil {
			body = io.LimitReader(body, int64(length))
		}
		all, err := io.ReadAll(body)
		must(t, err)
		return []string{string(all)}, false
	}
	for {
		patience := setupTimeout
		if len(chunks) >= wanted {
			patience = quietTime
		}
		must(t, r.conn.SetReadDeadline(time.Now().Add(patience)))
		line, err := r.reader.ReadLine()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return chunks, true
		}
		must(t, err)
		size, err := strconv.ParseInt(line, 16, 32)
		must(t, err)
		if size == 0 {
			return chunks, false
		}
		chunk := make([]byte, size+2)
		must(t, r.conn.SetReadDeadline(time.Now().Add(setupTimeout)))
		_, err = io.ReadFull(r.reader.R, chunk)
		must(t, err)
		chunks = append(chunks, string(chunk[:size]))
	}
}

// ofOneMember matches the values that two equal members do not share.
var ofOneMember = regexp.MustCompile(`("(cluster_id|member_id|token|dbSize|dbSizeInUse|raftIndex|raftAppliedIndex|hash|etcdcluster|storage|storageVersion)":)"?[^",}]*"?|("(peerURLs|clientURLs)":)\[[^]]*]|("members":\[{"ID":|"leader":)"\d+"|("TTL":)"5\d\d"`)

func (s *jsonTranscript) note(request string, r *rawResponse, body string) {
	// From 3.6 on, each build of etcd either puts a space after the commas of a unary response or does not.
	if !s.isBefore36 {
		body = strings.ReplaceAll(strings.ReplaceAll(body, `, "`, `,"`), ", {", ",{")
	}
	s.lines = append(s.lines, fmt.Sprintf("%.100s: %s: %s", request, r.head(), ofOneMember.ReplaceAllString(body, "$1$3$5$6...")))
}

// request records a response that is not a stream, and returns its body.
func (s *jsonTranscript) request(method, path, body string, headers ...string) string {
	s.Helper()
	r := s.send(method, path, body, headers...)
	defer r.conn.Close()
	chunks, _ := r.chunks(s.T, 1<<30)
	s.note(fmt.Sprint(method, " ", path, " ", body, headers), r, strings.Join(chunks, ""))
	return strings.Join(chunks, "")
}

func (s *jsonTranscript) post(path, body string, headers ...string) string {
	s.Helper()
	return s.request(http.MethodPost, path, body, headers...)
}

// readStream records the next chunks of a stream, of which there have to be at least so many.
func (s *jsonTranscript) readStream(what string, r *rawResponse, wanted int) {
	s.Helper()
	chunks, isOpen := r.chunks(s.T, wanted)
	s.note(what, r, fmt.Sprintf("<%s> open: %t", strings.Join(chunks, "><"), isOpen))
}

func (s *jsonTranscript) stream(path, body string, wanted int, headers ...string) *rawResponse {
	s.Helper()
	r := s.send(http.MethodPost, path, body, headers...)
	s.readStream(path+" "+body, r, wanted)
	return r
}

// compareJSON plays a script on both sides at once, and returns what the member has said.
func compareJSON(t *testing.T, etcdFlags []string, script func(*jsonTranscript)) string {
	t.Helper()
	var direct, translated jsonTranscript
	var sides sync.WaitGroup
	for name, side := range map[string]*jsonTranscript{"member": &direct, "gateway": &translated} {
		sides.Go(func() {
			t.Run(name, func(t *testing.T) {
				c := startWatchCluster(t, cluster.Config{Members: 1, EtcdFlags: etcdFlags})
				*side = jsonTranscript{T: t, address: strings.TrimPrefix(c.Members()[0].Endpoint(), "http://"), host: "localhost:2379"}
				if side == &translated {
					side.address = grpcGatewayStart(t, c).address
				}
				version := side.request(http.MethodGet, "/version", "")
				side.isBefore36 = regexp.MustCompile(`"etcdserver":"3\.[45]\.`).MatchString(version)
				script(side)
			})
		})
	}
	sides.Wait()
	if len(direct.lines) != len(translated.lines) {
		t.Fatalf("the member has given %d responses, and the gateway %d", len(direct.lines), len(translated.lines))
	}
	for i, want := range direct.lines {
		if got := translated.lines[i]; got != want {
			t.Errorf("the responses differ:\nmember:  %.900s\ngateway: %.900s", want, got)
		}
	}
	said := strings.Join(direct.lines, "\n")
	return said
}

// requireSaid fails a comparison that has not reached the cases that it is about.
func requireSaid(t *testing.T, transcript string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(transcript, text) {
			t.Errorf("the member has not said %q", text)
		}
	}
}

func putOf(size int) string {
	return `{"key":"YQ==","value":"` + base64.StdEncoding.EncodeToString(make([]byte, size)) + `"}`
}

func TestJSONParityOfCalls(t *testing.T) {
	t.Parallel()
	said := compareJSON(t, nil, func(s *jsonTranscript) {
		s.post("/v3/kv/put", `{"key":"YQ==","value":"MQ=="}`)
		s.post("/v3beta/kv/put", `{"key":"YQ==","value":"Mg==","prev_kv":true}`, "Content-Type: application/x-www-form-urlencoded")
		s.post("/v3/kv/range", `{"key":"AA==","rangeEnd":"AA==","limit":5,"sort_order":"DESCEND","sort_target":1,"unknown":[1]}`, "Accept: text/html")
		s.post("/v3/kv/range", `{"key":"Yg==","serializable":true,"revision":null} and more`, "Upgrade: h2c", "Connection: Upgrade")
		s.post("/v3/kv/txn", `{"compare":[{"key":"YQ==","target":"VERSION","result":"EQUAL","version":"2"}],
			"success":[{"request_put":{"key":"Yg=="}},{"request_txn":{"success":[{"request_range":{"key":"YQ=="}}]}},{"request_delete_range":{"key":"Yw=="}}]}`)
		s.post("/v3/kv/deleterange", `{"key":"Yg==","prev_kv":true}`)
		s.post("/v3/kv/put", putOf(100<<10), "Expect: 100-continue")
		s.post("/v3/kv/range", `{"key":"YQ=="}`, "TE: trailers")
		s.post("/v3/kv/compaction", `{"revision":3,"physical":true}`)
		s.post("/v3/lease/grant", `{"ID":7,"TTL":599}`)
		s.post("/v3/kv/put", `{"key":"bA==","lease":7}`)
		s.post("/v3/lease/timetolive", `{"ID":7,"keys":true}`)
		s.post("/v3/kv/lease/leases", ``)
		s.post("/v3/lock/lock", `{"name":"bA==","lease":7}`)
		s.post("/v3/lock/unlock", `{"key":"bC83"}`)
		s.post("/v3/election/campaign", `{"name":"ZQ==","lease":7,"value":"MQ=="}`)
		const leader = `"leader":{"name":"ZQ==","key":"ZS83","rev":"10","lease":"7"}`
		s.post("/v3/election/proclaim", `{"value":"Mg==",`+leader+`}`)
		s.post("/v3/election/leader", `{"name":"ZQ=="}`)
		s.post("/v3/election/resign", `{`+leader+`}`)
		s.post("/v3/kv/lease/revoke", `{"ID":"7"}`)
		for _, path := range []string{"cluster/member/list", "maintenance/status", "maintenance/alarm", "maintenance/hash", "maintenance/hashkv", "auth/status", "auth/user/list"} {
			s.post("/v3/"+path, `{}`)
		}
		r := s.sendRaw("POST /v3/kv/range HTTP/1.0\r\nContent-Length: 14\r\n\r\n" + `{"key":"Yg=="}`)
		s.readStream("HTTP/1.0", r, 1)
		r = s.sendRaw("POST /v3/kv/range HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n7\r\n{\"key\":\r\n7\r\n\"Yg==\"}\r\n0\r\n\r\n")
		s.readStream("a chunked request", r, 1)
	})
	requireSaid(t, said, `"prev_kv":{`, `"response_txn":`, `"key":"bC83"`, `"value":"Mg==","lease":"7"`, `"grantedTTL":"599"`, `"members":`)
}

func TestJSONParityOfErrors(t *testing.T) {
	t.Parallel()
	said := compareJSON(t, nil, func(s *jsonTranscript) {
		for _, body := range []string{
			``, `x`, `{"key":`, `[]`, `{"key":"not base64"}`, `{"key":"YQ"}`, `{"key":"-_-_"}`, `{"key":1}`, `{"key":"YQ==","key":"Yg=="}`,
			`{"key":"YQ==","limit":"many"}`, `{"key":"YQ==","limit":1.0}`, `{"key":"YQ==","sort_order":"UP"}`, `{"key":"YQ==","keys_only":"true"}`,
			`{"key":"YQ==","revision":99}`,
		} {
			s.post("/v3/kv/range", body)
		}
		s.post("/v3/kv/txn", `{"compare":[{"key":"YQ==","target":"AGE"}],"success":[{"request_put":{"key":"YQ=="}}]}`)
		s.post("/v3/kv/txn", `{"success":[{"request_put":{"key":"YQ=="}},{"request_put":{"key":"YQ=="}}]}`)
		s.post("/v3/kv/put", `{"key":"YQ==","lease":5}`)
		s.post("/v3/kv/put", putOf(1600<<10))
		s.post("/v3/kv/put", putOf(3<<20))
		s.post("/v3/kv/put", `{"key":"YQ=="}`, "Grpc-Timeout: soon")
		for range 2 {
			s.post("/v3/lease/grant", `{"ID":7,"TTL":600}`)
		}
		s.post("/v3/lock/lock", `{"name":"bA==","lease":5}`)
		s.post("/v3/election/leader", `{"name":"ZQ=="}`)
		s.post("/v3/auth/authenticate", `{"name":"<a>","password":"b"}`)
		for _, path := range []string{"/v3/", "/v3/kv", "/v3/kv/range/", "/v3//kv/range", "/v3alpha/kv/range", "/v3/kv/rangestream", "/elsewhere"} {
			s.post(path, `{"key":"YQ=="}`)
		}
		for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodOptions} {
			s.request(method, "/v3/kv/range", "")
		}
		for _, path := range []string{"/health", "/v2/keys/a"} {
			s.request(http.MethodGet, path, "")
		}
	})
	requireSaid(t, said, " 400 ", " 404 ", " 429 ", " 500 ", "request is too large", "lease already exists", `"health":"true"`)
}

func TestJSONParityOfStreams(t *testing.T) {
	t.Parallel()
	const create = `{"create_request":{"key":"YQ==","prev_kv":true}}`
	said := compareJSON(t, nil, func(s *jsonTranscript) {
		watch := s.stream("/v3/watch", create+"\x00", 1)
		s.post("/v3/kv/put", putOf(3))
		s.post("/v3/kv/txn", `{"success":[{"request_delete_range":{"key":"YQ=="}}]}`)
		s.readStream("two events", watch, 2)
		s.post("/v3/kv/put", putOf(10<<10))
		s.readStream("a large event", watch, 1)
		s.post("/v3/kv/compaction", `{"revision":4,"physical":true}`)
		s.stream("/v3beta/watch", `{"create_request":{"key":"YQ==","start_revision":2}}`, 2)
		s.stream("/v3/watch", `{"create_request":{"key":"Yg==","range_end":"YQ=="}}`, 1)
		s.stream("/v3/watch", create+"\n"+`{"create_request":{"key":"Yg==","watch_id":9}}{"cancel_request":{"watch_id":9}}`, 3, "Connection: close")

		open := s.sendRaw(fmt.Sprintf("POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n", len(create), create))
		s.readStream("a request that stays open", open, 1)
		_, err := fmt.Fprintf(open.conn, "%x\r\n%s\r\n", len(create), create)
		must(s, err)
		s.readStream("its second watch", open, 1)

		s.post("/v3/lease/grant", `{"ID":7,"TTL":600}`)
		s.stream("/v3/lease/keepalive", `{"ID":7}`, 2)
		s.stream("/v3/lease/keepalive", `{"ID":8}`, 2)
		s.stream("/v3/lease/keepalive", ``, 1)
		s.post("/v3/election/campaign", `{"name":"ZQ==","lease":7,"value":"MQ=="}`)
		s.stream("/v3/election/observe", `{"name":"ZQ=="}`, 1)
		s.post("/v3/election/observe", `x`)
		if s.isBefore36 { // Later releases do not respond.
			s.stream("/v3/watch", `x`, 1)
			s.stream("/v3/lease/keepalive", `{"ID":`, 1)
		}
		upgrade := s.send(http.MethodGet, "/v3/watch", "", "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==")
		_, err = upgrade.conn.Write(append([]byte{0x81, 0x80 | byte(len(create)), 0, 0, 0, 0}, create...)) // One frame of text, with a mask of zeros.
		must(s, err)
		frame, err := upgrade.reader.R.ReadString('}')
		must(s, err)
		s.note("WebSocket", upgrade, frame[strings.Index(frame, `{"result"`):])
	})
	requireSaid(t, said, `"type":"DELETE"`, `"compact_revision":"4"`, `"TTL":"600"`, `"watch_id":"1"`, "open: true", "open: false", " 101 ")
}

func TestJSONParityWithPasswords(t *testing.T) {
	t.Parallel()
	said := compareJSON(t, []string{"--bcrypt-cost=4"}, func(s *jsonTranscript) {
		for _, name := range []string{"root", "app"} {
			s.post("/v3/auth/user/add", `{"name":"`+name+`","password":"secret"}`)
			s.post("/v3/auth/role/add", `{"name":"`+name+`"}`)
			s.post("/v3/auth/user/grant", `{"user":"`+name+`","role":"`+name+`"}`)
		}
		s.post("/v3/auth/role/grant", `{"name":"app","perm":{"permType":"READWRITE","key":"YQ=="}}`)
		s.post("/v3/auth/role/get", `{"role":"app"}`)
		s.post("/v3/auth/enable", ``)
		s.post("/v3/auth/authenticate", `{"name":"app","password":"wrong"}`)
		token := regexp.MustCompile(`"token":"([^"]*)"`).FindStringSubmatch(s.post("/v3/auth/authenticate", `{"name":"app","password":"secret"}`))[1]
		for _, s.token = range []string{"", "unknown.1", token} {
			s.post("/v3/kv/put", `{"key":"YQ=="}`)
			s.post("/v3/kv/range", `{"key":"Yg=="}`)
			s.post("/v3/lock/lock", `{"name":"Yg==","lease":7}`)
			s.stream("/v3/watch", `{"create_request":{"key":"Yg=="}}`, 1)
			s.stream("/v3/lease/keepalive", `{"ID":7}`, 2)
			s.stream("/v3/maintenance/snapshot", ``, 2)
		}
	})
	requireSaid(t, said, " 401 ", " 403 ", "user name is empty", `"cancel_reason"`, `<{"error":{`)
}

func TestJSONParityOfAccess(t *testing.T) {
	t.Parallel()
	script := func(s *jsonTranscript) {
		for _, s.host = range []string{"localhost:2379", "elsewhere.test", "localhost:2379"} {
			for _, origin := range [][]string{nil, {"Origin: http://allowed.test:8080"}, {"Origin: http://other.test"}} {
				s.post("/v3/kv/put", `{"key":"YQ=="}`, origin...)
				s.post("/v3beta/kv/range", `{}`, origin...)
				s.stream("/v3/lease/keepalive", `{"ID":7}`, 2, origin...)
				s.request(http.MethodOptions, "/v3/kv/put", "", origin...)
			}
		}
		s.readStream("no host", s.sendRaw("POST /v3/kv/put HTTP/1.0\r\nContent-Length: 14\r\n\r\n"+`{"key":"YQ=="}`), 1)
	}
	for flags, want := range map[string][]string{
		"--host-whitelist=localhost,127.0.0.1 --cors=http://allowed.test:8080": {" 421 ", "Origin: [http://allowed.test:8080]", `"revision":"7"`},
		"--enable-grpc-gateway=false":                                          {"404 page not found"},
	} {
		t.Run(flags, func(t *testing.T) { requireSaid(t, compareJSON(t, strings.Fields(flags), script), want...) })
	}
}
