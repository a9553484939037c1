package etcdconfig

import (
	"fmt"
	"testing"
)

func TestShimListensWhereverEtcdDoes(t *testing.T) {
	plain, secure, both := Transports{PlainText: true}, Transports{TLS: true}, Transports{TLS: true, PlainText: true}
	for _, tt := range []struct {
		urls          string
		offered       Transports
		list, leftOut string
	}{
		{"https://127.0.0.1:2379,https://10.0.0.1:2379", both, "10.0.0.1:2378,127.0.0.1:2378", "[]"},
		{"http://[::1]:1,http://[fd00::1]:1,http://[fe80::1%25eth0]:1", plain, "[fd00::1]:2378,[::1]:2378,[fe80::1%eth0]:2378", "[]"},
		{"http://10.0.0.1:2379,http://10.0.0.1:4001,http://localhost:2379,http://127.0.0.1:4001", plain, "10.0.0.1:2378,localhost:2378", "[]"},
		{"http://[::1]:1,http://[0::1]:2", plain, "[::1]:2378", "[]"},
		{"http://127.0.0.1:1,http://0.0.0.0:2,http://[::]:3", plain, ":2378", "[]"},
		{"http://10.0.0.1:1,http://0.0.0.0:2", plain, "10.0.0.1:2378,:2378", "[]"},
		{"unix:///run/etcd,http://10.0.0.1:1", plain, "10.0.0.1:2378", "[unix:///run/etcd]"},
		{"unix:///run/etcd", plain, "", "[unix:///run/etcd]"},

		{"http://127.0.0.1:1,https://10.0.0.1:1", both, "10.0.0.1:2378,http://127.0.0.1:2378", "[]"},
		{"http://127.0.0.1:1,https://10.0.0.1:1", secure, "10.0.0.1:2378", "[http://127.0.0.1:1]"},
		{"https://127.0.0.1:1,http://10.0.0.1:1", plain, "10.0.0.1:2378", "[https://127.0.0.1:1]"},
		{"http://127.0.0.1:1,https://127.0.0.1:2,https://10.0.0.1:2", both, "10.0.0.1:2378,127.0.0.1:2378", "[http://127.0.0.1:1]"},
		{"http://127.0.0.1:1,https://0.0.0.0:2", both, ":2378", "[http://127.0.0.1:1]"},
		{"http://0.0.0.0:1,https://10.0.0.1:2", both, "10.0.0.1:2378", "[http://0.0.0.0:1]"},
	} {
		list, leftOut, err := Config{ListenClientURLs: tt.urls}.ShimListen(tt.offered)
		if err != nil || list != tt.list || fmt.Sprint(leftOut) != tt.leftOut {
			t.Errorf("%+v: got %q, %v, %v", tt, list, leftOut, err)
		}
	}
}
