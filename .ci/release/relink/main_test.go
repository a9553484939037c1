package main

import (
	"testing"
	"testing/fstest"
)

func TestOnlyLinksToWhatIsLeftOutChange(t *testing.T) {
	repository := fstest.MapFS{"docs/a.md": {}, "shim/alerts.yaml": {}, "shim/shim.go": {}}
	shipped := fstest.MapFS{"docs/a.md": {}, "shim/alerts.yaml": {}}
	const url = "https://example.com/blob/v1"
	const kept = "[a](../a.md#b) [b](#c) [docs](..) [c](../../shim/alerts.yaml) [d](https://example.com) `f[T](x)`"
	for _, tt := range []struct{ url, text, want string }{
		{url, kept, kept},
		{url, "[the\n`[]byte`](../../shim/shim.go#L1)", "[the\n`[]byte`](" + url + "/shim/shim.go#L1)"},
		{url, "[shim](../../shim)", "[shim](" + url + "/shim)"},
		{"", "[shim](../../shim)", "shim"},
		{"", "[code](../../shim/shim.go)", "code (`shim/shim.go` in the source)"},
	} {
		r := relinker{repository: repository, shipped: shipped, sourceURL: tt.url}
		if got := r.rewrite("docs/dev/page.md", tt.text); got != tt.want {
			t.Errorf("%q becomes %q, want %q", tt.text, got, tt.want)
		}
	}
}
