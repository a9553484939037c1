// Command doccheck checks the Markdown files of a Go module: Go snippets must compile, and relative
// links and their anchors must resolve. It is a module of its own to keep the Markdown parser out of
// the product's dependencies.
package main

import (
	"fmt"
	"log"
	"os"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: doccheck MODULE-DIRECTORY")
	}
	root := os.Args[1]
	files := os.DirFS(root)
	pages, err := readPages(files)
	if err != nil {
		log.Fatal(err)
	}
	compiler, err := newCompiler(root)
	if err != nil {
		log.Fatal(err)
	}
	var problems []string
	var links, snippets int
	for _, p := range pages {
		links += len(p.links)
		snippets += len(p.snippets)
		problems = append(problems, brokenLinks(files, p)...)
		for _, s := range p.snippets {
			problems = append(problems, compiler.check(s)...)
		}
	}
	for _, problem := range problems {
		fmt.Println(problem)
	}
	fmt.Printf("%d pages, %d links, %d Go snippets, %d problems\n", len(pages), links, snippets, len(problems))
	if len(problems) > 0 {
		os.Exit(1)
	}
}
