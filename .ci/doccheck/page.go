package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"
)

// page is what a Markdown file refers to and what other pages can refer to.
type page struct {
	name     string
	anchors  map[string]bool
	links    []link
	snippets []snippet
}

// link is a link or an image.
type link struct {
	destination string
	symbol      string // It is the link's text if all of that is one Go name in backticks, such as Round.Counts.
}

// walkSources visits every file but those that git, npm and a release have written.
func walkSources(files fs.FS, visit func(name string) error) error {
	return fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case !entry.IsDir():
			return visit(name)
		case name == "bin" || entry.Name() == ".git" || entry.Name() == "node_modules":
			return fs.SkipDir
		}
		return nil
	})
}

func readPages(files fs.FS) (pages []*page, err error) {
	err = walkSources(files, func(name string) error {
		if path.Ext(name) != ".md" {
			return nil
		}
		p, err := readPage(files, name)
		pages = append(pages, p)
		return err
	})
	return pages, err
}

func readPage(files fs.FS, name string) (*page, error) {
	source, err := fs.ReadFile(files, name)
	if err != nil {
		return nil, err
	}
	p := &page{name: name, anchors: make(map[string]bool)}
	document := goldmark.New(goldmark.WithExtensions(extension.Table)).Parser().Parse(text.NewReader(source))
	return p, ast.Walk(document, func(node ast.Node, entering bool) (ast.WalkStatus, error) {
		if entering {
			p.add(node, source)
		}
		return ast.WalkContinue, nil
	})
}

func (p *page) add(node ast.Node, source []byte) {
	switch node := node.(type) {
	case *ast.Heading:
		p.addAnchor(plainText(node, source))
	case *ast.Link:
		p.links = append(p.links, link{destination: string(node.Destination), symbol: symbolOf(node, source)})
	case *ast.Image:
		p.links = append(p.links, link{destination: string(node.Destination)})
	case *ast.FencedCodeBlock:
		if string(node.Language(source)) == "go" {
			fence := 1 + bytes.Count(source[:node.Info.Segment.Start], []byte("\n"))
			p.snippets = append(p.snippets, snippet{page: p.name, line: fence + 1, code: string(node.Lines().Value(source))})
		}
	}
}

func plainText(node ast.Node, source []byte) string {
	if leaf, ok := node.(*ast.Text); ok {
		return string(leaf.Value(source))
	}
	var all strings.Builder
	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		all.WriteString(plainText(child, source))
	}
	return all.String()
}

var punctuation = regexp.MustCompile(`[^\pL\pN _-]`)

// addAnchor derives a heading's anchor as GitHub does, which numbers repeated headings.
func (p *page) addAnchor(heading string) {
	base := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
	anchor := base
	for n := 1; p.anchors[anchor]; n++ {
		anchor = fmt.Sprintf("%s-%d", base, n)
	}
	p.anchors[anchor] = true
}

func brokenLinks(files fs.FS, p *page) (problems []string) {
	for _, l := range p.links {
		if err := resolve(files, p.name, l); err != nil {
			problems = append(problems, fmt.Sprintf("%s: link %s: %v", p.name, l.destination, err))
		}
	}
	return problems
}

// resolve follows a link within the repository. External links are not fetched.
func resolve(files fs.FS, from string, l link) error {
	u, err := url.Parse(l.destination)
	if err != nil || u.IsAbs() {
		return err
	}
	name := from
	if u.Path != "" {
		name = path.Join(path.Dir(from), u.Path)
	}
	if l.symbol != "" && path.Ext(name) == ".go" {
		return checkDeclared(files, name, l.symbol)
	}
	if u.Fragment == "" || path.Ext(name) != ".md" {
		_, err := fs.Stat(files, name)
		return err
	}
	target, err := readPage(files, name)
	if err == nil && !target.anchors[u.Fragment] {
		return fmt.Errorf("%s has no such heading", name)
	}
	return err
}
