package endpoint

import "testing"

func TestProxyExceptions(t *testing.T) {
	t.Setenv("https_proxy", "lower.test:3128") // These come first, because Windows ignores the case.
	t.Setenv("no_proxy", "far.test")
	t.Setenv("HTTPS_PROXY", "upper.test:3128")
	t.Setenv("NO_PROXY", ".near.test,192.0.2.0/28")
	for _, tt := range []struct {
		address, serverName string
		hasProxy            bool
	}{
		{"far.test:1", "", true},
		{"a.near.test:1", "", false},
		{"a.near.test.:1", "", false},
		{"192.0.2.99:1", "a.near.test.:1", false},
		{"127.0.0.1:1", "", false},
		{"unix:etcd.sock", "", false},
		{"192.0.2.99:1", "", true},
		{"192.0.2.99:1", "far.test:1", true},
		{"192.0.2.99:1", "a.near.test:1", false},
		{"192.0.2.1:1", "far.test:1", false},
		{"far.test:1", "a.near.test:1", true},
	} {
		proxy := Proxy(WithServerName(t.Context(), tt.serverName), tt.address)
		if (proxy != nil) != tt.hasProxy || tt.hasProxy && proxy.Host != "upper.test:3128" {
			t.Errorf("%+v has the proxy %v", tt, proxy)
		}
	}
}
