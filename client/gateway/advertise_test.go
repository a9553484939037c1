package gateway

import (
	"crypto/tls"
	"net"
	"net/netip"
	"strings"
	"testing"
)

func TestAdvertisedURLFollowsTheListener(t *testing.T) {
	for _, test := range []struct {
		config         GRPCConfig
		listener, want string
	}{
		{GRPCConfig{AdvertiseClientURL: "auto"}, "127.0.0.1:2379", "http://127.0.0.1:2379"},
		{GRPCConfig{AdvertiseClientURL: "auto", ServerTLS: new(tls.Config)}, "[::1]:23792", "https://[::1]:23792"},
		{GRPCConfig{AdvertiseClientURL: "http://gateway:1"}, "[::]:23790", "http://gateway:1"},
		{GRPCConfig{}, "127.0.0.1:23790", ""},
	} {
		if err := test.config.validate(); err != nil {
			t.Error(err)
		}
		got, err := test.config.withAdvertisedURL(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(test.listener)))
		if err != nil || got.AdvertiseClientURL != test.want {
			t.Errorf("on %s: got %+v, %v; want %q", test.listener, got, err, test.want)
		}
	}
}

func TestAdvertisedURLIsNotGuessed(t *testing.T) {
	config := GRPCConfig{AdvertiseClientURL: "auto"}
	for _, listener := range []net.Addr{&net.TCPAddr{IP: net.IPv6unspecified, Port: 23790}, &net.UnixAddr{Name: "/run/gateway"}} {
		if _, err := config.withAdvertisedURL(listener); err == nil || !strings.Contains(err.Error(), listener.String()) {
			t.Errorf("on %v: got %v, want an error that names the address", listener, err)
		}
	}
}

func TestEachAdvertisedURLIsValidated(t *testing.T) {
	for _, second := range []string{
		"", "auto", "b:2", "https://b:2", "http://0.0.0.0:2", "http://b", "http://[::1]", "http://b:", `"http://b:2"`, "http://b:2'",
		"http://ann@b:2", "http://b:2/v3", "http://b:2 http://b:2",
	} {
		config := GRPCConfig{AdvertiseClientURL: "http://a:1," + second}
		if err := config.validate(); err == nil || !strings.Contains(err.Error(), "--advertise-client-url") {
			t.Errorf("%s: got %v, want an error that names the flag", config.AdvertiseClientURL, err)
		}
	}
}

func TestRefusalOfAnAdvertisedURLShowsNoPassword(t *testing.T) {
	for _, url := range []string{
		"http://ann:secret@a:1", "https://ann:secret@a:1", "ann:secret@a:1", "http://ann:secret@0.0.0.0:1", "http://ann:secret",
		"http://ann:secret,x@a:1", "http://ann:1,secret@a:1", "http://ann:1/secret@a:1", "http://ann:secret%@a:1", "http://ann:1 secret x@a:1",
	} {
		config := GRPCConfig{AdvertiseClientURL: url}
		if err := config.validate(); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error without the password", url, err)
		}
	}
}
