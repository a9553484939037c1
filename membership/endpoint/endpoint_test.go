package endpoint

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

var validLists = map[string]string{
	"":                                 "[]",
	"tcp://a:1,TCP://b":                "[a:1 b:2379]",
	"a:1,b:2,":                         "[a:1 b:2]",
	"a:1, b:2":                         "[a:1 b:2]",
	"a:1 b:2":                          "[a:1 b:2]",
	"a:1\r\nb:2\r\n":                   "[a:1 b:2]",
	"a:1/,HTTPS://b:2/,http://c:3/v3":  "[a:1 https://b:2 http://c:3]",
	"a,https://b/,::1,[::2]":           "[a:2379 https://b:2379 [::1]:2379 [::2]:2379]",
	"a,A.:2379,https://a,::1,[0::1]":   "[https://a:2379 [::1]:2379]",
	"http://[fe80::1%25eth0]:1":        "[http://[fe80::1%25eth0]:1]",
	"[fe80::1%eth0]:1":                 "[[fe80::1%eth0]:1]",
	"http://a:1,unix:@b":               "[http://a:1 unix://@b]",
	"https://root:secret@a:1":          "[https://a:1]",
	"unix:/my dir/s,unixs://local:1":   "[unix:///my dir/s unixs://local:1]",
	"unix:///a unix:///b unix:@hidden": "[unix:///a unix:///b unix://@hidden]",
}

func TestListsAsPeopleTypeThem(t *testing.T) {
	for text, want := range validLists {
		if got, err := ParseList(text); err != nil || fmt.Sprint(got) != want {
			t.Errorf("ParseList(%q) = %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestInvalidEndpointIsExplained(t *testing.T) {
	for text, want := range map[string]string{
		" ,":                       "empty",
		"a:1,b:2":                  "2 endpoints",
		"ftp://a:1":                `"ftp://a:1": the scheme`,
		"http:/a:1":                "the host",
		":2379":                    "the host",
		"'a:1'":                    `"'a:1'": the host`,
		"\ufeffa:1":                `"\ufeffa:1": the host`,
		"2379":                     "the host",
		"10.0.0.256":               "the host",
		"a:1;b:2":                  "the host",
		"http://a:1/;http://b:2":   "without a comma",
		"http://root:secret,x@a":   "not shown",
		"a:":                       "the port",
		"a:65536":                  "the port",
		"unix://":                  "path is missing",
		"http://a,https://a":       "one scheme",
		"root:secret@a:1":          "not shown",
		"http://root:a@secret/b@c": "not shown",
		"http://root:secret/x@a":   "not shown",
		strings.Repeat("a", 2000):  "longer than 1024",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("Parse(%q): %v, want %q", text, err, want)
		}
	}
}

func TestShimHasItsOwnDefaultPort(t *testing.T) {
	if e, err := ParseShim("https://a/"); err != nil || e.Address() != "a:2378" {
		t.Errorf("got %v, %v", e, err)
	}
}

func TestDialAddressAgreesWithClientv3(t *testing.T) {
	for _, text := range []string{
		"a:1", "a", "a:1/", "https://a:1/", "HTTP://A", "httpx://a:1", "http:2379", "http://[fe80::1%25eth0]:1",
		"unix:/run/s", "unix:///run/s", "unixs:///run/s", "unixs://local:1", "unix:s",
	} {
		dialled := make(chan string, 100)
		record := grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
			dialled <- address
			return nil, net.ErrClosed
		})
		cli, err := clientv3.New(clientv3.Config{Endpoints: []string{"first:1", text}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{record}})
		if err != nil {
			t.Fatal(err)
		}
		cli.SetEndpoints(text)
		cli.ActiveConnection().Connect()
		want := "first:1"
		for want == "first:1" {
			select {
			case want = <-dialled:
			case <-time.After(time.Minute):
				t.Fatalf("%q was not dialled", text)
			}
		}
		cli.Close()
		if got := DialAddress(text); got != want {
			t.Errorf("DialAddress(%q) = %q, but clientv3 dials %q", text, got, want)
		}
	}
}

// Whatever is accepted can be printed and read again, by us and by clientv3.
func FuzzParseList(f *testing.F) {
	for text := range validLists {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		list, _ := ParseList(text)
		for _, e := range list {
			if len(e.String()) > maxLength {
				continue // The default port made it longer.
			}
			if again, err := Parse(e.String()); err != nil || again != e {
				t.Errorf("%#v is read back as %#v, %v", e, again, err)
			}
			if got := DialAddress(e.String()); got != e.Address() {
				t.Errorf("%#v has the address %q, but clientv3 dials %q", e, e.Address(), got)
			}
		}
	})
}

func TestFinalDotIsKeptForDialing(t *testing.T) {
	e, err := Parse("https://a.test.")
	if err != nil {
		t.Fatal(err)
	}
	for _, dialed := range []string{e.Address(), e.Target(), e.String(), DialAddress(e.String())} {
		if !strings.HasSuffix(dialed, "a.test.:2379") {
			t.Errorf("%s lacks the final dot", dialed)
		}
	}
}

func TestOnlyANameLosesItsFinalDot(t *testing.T) {
	for address, want := range map[string]string{
		"a.test.:1": "a.test:1", "a.test:1": "a.test:1", "[::1]:1": "[::1]:1", "unix:a.": "unix:a.", "unix:///a.:1": "unix:///a.:1", "": "",
	} {
		if got := WithoutFinalDot(address); got != want {
			t.Errorf("%q becomes %q, want %q", address, got, want)
		}
	}
}
