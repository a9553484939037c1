// Command doccheck is for contributors, and checks the Markdown files of a Go module. Go snippets must compile,
// relative links and their anchors must resolve, a Go file must declare the name that a link to it shows, and each
// guarantee must cite a check. It is a module of its own to keep the Markdown parser out of the product's dependencies.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
)

func main() {
	log.SetFlags(0)
	printsCited := flag.Bool("cited", false, "only check the guarantees, and print the checks that they cite")
	if flag.Parse(); flag.NArg() != 1 {
		log.Fatal("usage: doccheck [-cited] MODULE-DIRECTORY")
	}
	root := flag.Arg(0)
	cited, err := citedChecks(os.DirFS(root))
	if err != nil {
		log.Fatal(err)
	}
	if !*printsCited {
		checkPages(root)
		return
	}
	for _, c := range cited {
		fmt.Println(c)
	}
}

// checkPages ends the program if a link or snippet is broken.
func checkPages(root string) {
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
