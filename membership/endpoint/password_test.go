package endpoint

import "testing"

func TestOnlyAPasswordIsRemoved(t *testing.T) {
	for text, want := range map[string]string{
		"https://a.test:1":            "https://a.test:1",
		"unix:///run/etcd@1/socket":   "unix:///run/etcd@1/socket",
		"unix:@abstract":              "unix:@abstract",
		"user@tunnel:22":              "user@tunnel:22", // A custom dialer may accept that.
		"https://user:p@w@[::1]:1":    "https://[::1]:1",
		"https://user:12/34@a.test:1": "https://" + unknownHost,
		"http://user:12?34@a.test:1":  "http://" + unknownHost,
		"user:p/w@a.test:1":           "redacted@a.test:1",
		"http:password@a.test:1":      "redacted@a.test:1",
		"user:p://w@a.test:1":         "redacted@a.test:1",
	} {
		if got := WithoutPassword(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
