package main

import (
	"fmt"
	goast "go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"regexp"
	"strings"

	"github.com/yuin/goldmark/ast"
)

var goName = regexp.MustCompile(`^\w+(\.\w+)*$`)

// symbolOf returns the Go name that is the whole text of a link, or nothing. A file name is no such name.
func symbolOf(l *ast.Link, source []byte) string {
	_, isCode := l.FirstChild().(*ast.CodeSpan)
	text := plainText(l, source)
	if !isCode || !goName.MatchString(text) || strings.HasSuffix(text, ".go") {
		return ""
	}
	return text
}

// checkDeclared fails unless a Go file declares the last part of a symbol, so that a rename or a move cannot leave a
// page with a link to the wrong place.
func checkDeclared(files fs.FS, name, symbol string) error {
	source, err := fs.ReadFile(files, name)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	want := symbol[strings.LastIndex(symbol, ".")+1:]
	for node := range goast.Preorder(file) {
		for _, declared := range namesDeclaredBy(node) {
			if declared.Name == want {
				return nil
			}
		}
	}
	return fmt.Errorf("the file does not declare %s; correct the link's text or its destination", symbol)
}

func namesDeclaredBy(node goast.Node) []*goast.Ident {
	switch node := node.(type) {
	case *goast.File:
		return []*goast.Ident{node.Name}
	case *goast.FuncDecl:
		return []*goast.Ident{node.Name}
	case *goast.TypeSpec:
		return []*goast.Ident{node.Name}
	case *goast.ValueSpec:
		return node.Names
	case *goast.Field:
		return node.Names
	}
	return nil
}
