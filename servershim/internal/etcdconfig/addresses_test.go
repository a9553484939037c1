package etcdconfig

import (
	"strings"
	"testing"
)

func TestAddresses(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, tt := range []struct{ listen, advertise, certifiedName, endpoint, shim string }{
		{"", "", "", "http://localhost:2379", "localhost:2378"},
		{"", "", "localhost", "https://localhost:2379", "localhost:2378"},
		{"http://0.0.0.0:1", "http://m1:1", "m1", "http://127.0.0.1:1", ":2378"},
		{"https://[::]:1", "https://m1:1", "localhost", "https://localhost:1", ":2378"},
		{"https://0.0.0.0:1", "https://other:9,https://m1:9", "m1", "https://m1:1", ":2378"},
		{"http://127.0.0.1:1,https://10.0.0.1:1,", "", "", "https://10.0.0.1:1", "10.0.0.1:2378,http://127.0.0.1:2378"},
		{"http://10.0.0.1:1,https://10.0.0.1:1", "", "", "https://10.0.0.1:1", "10.0.0.1:2378"},
		{"http://127.0.0.1:1,http://10.0.0.1:1,http://10.1.0.1:1", "http://10.1.0.1:1", "", "http://127.0.0.1:1", "10.1.0.1:2378,127.0.0.1:2378,10.0.0.1:2378"},
		{"unix:///run/etcd", "", "", "unix:///run/etcd", ""},
	} {
		c := Config{ListenClientURLs: tt.listen, AdvertiseClientURLs: tt.advertise}
		if tt.certifiedName != "" {
			c.Security.CertFile = selfSigned(t, tt.certifiedName)
		}
		if got, err := c.Endpoint(); err != nil || got.String() != tt.endpoint {
			t.Errorf("%+v: the endpoint is %v, %v", tt, got, err)
		}
		if got, _, err := c.ShimListen(Transports{TLS: c.ServesTLS(), PlainText: true}); err != nil || got != tt.shim {
			t.Errorf("%+v: the shim address is %v, %v", tt, got, err)
		}
	}
}

func TestUnusableListenURLIsNamed(t *testing.T) {
	for urls, want := range map[string]string{"a:1": "a:1 does not say whether it uses TLS", "https://${IP}:1": "${IP}", ",": "lists no URL"} {
		if _, err := (Config{ListenClientURLs: urls}).Endpoint(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", urls, err, want)
		}
	}
}

func TestMetricsURL(t *testing.T) {
	for want, c := range map[string]Config{
		"":                   {},
		"http://127.0.0.1:1": {ListenMetricsURLs: "http://0.0.0.0:1", ListenClientHTTPURLs: "http://a:2"},
		"http://a:2":         {ListenClientHTTPURLs: "http://a:2"},
	} {
		if got, err := c.MetricsURL(); err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}
