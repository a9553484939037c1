package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestLinks(t *testing.T) {
	for markdown, broken := range map[string]int{
		"[a](../README.md) [b](../docs) [c](https://example.com/none)":       0,
		"[a](../README.md#the---user-flag) [b](../README.md#tls-1)":          0,
		"# Here\n[a](#here) `[code](none.md)`":                               0,
		"[a](README.md) ![b](none.svg)":                                      2,
		"[a](../README.md#tls-2) [b](#tls)":                                  2,
		"[`T.m`](../a.go) [`limit`](../a.go) [`a.go`](../a.go) [b](../a.go)": 0,
		"[`called`](../a.go) [`T.gone`](../a.go) [`T`](../b.go)":             3,
	} {
		files := fstest.MapFS{
			"README.md":    {Data: []byte("# The `--user` flag\n## TLS\n## TLS\n")},
			"docs/page.md": {Data: []byte(markdown)},
			"a.go":         {Data: []byte("package a\nconst limit = 1\ntype T int\nfunc (T) m() { called() }\n")},
		}
		p, err := readPage(files, "docs/page.md")
		if err != nil {
			t.Fatal(err)
		}
		if got := brokenLinks(files, p); len(got) != broken {
			t.Errorf("%s: got %q, want %d broken links", markdown, got, broken)
		}
	}
}

func TestSnippets(t *testing.T) {
	c, err := newCompiler("../..")
	if err != nil {
		t.Fatal(err)
	}
	for code, want := range map[string]string{
		"cli, err := client.New(cfg)":             "",
		"import \"fmt\"\n\nfmt.Println(ctx)":      "",
		"func f() time.Duration { return 0 }":     "",
		"package main\nfunc main() {}":            "",
		"package main\nimport \"fmt\"":            `page.md:5: "fmt" imported and not used`,
		"import \"fmt\"\n\nclient.Missing(cfg)":   "page.md:6: undefined: client.Missing",
		"cli.Put(ctx, ...)":                       "page.md:4: expected operand",
		"func f() time.Duration { return false }": "page.md:4: cannot use false",
	} {
		p, err := readPage(fstest.MapFS{"page.md": {Data: []byte("Text.\n\n```go\n" + code + "\n```\n")}}, "page.md")
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(c.check(p.snippets[0]), "\n")
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}
}
