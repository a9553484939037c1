// Command relink is for the release build, and rewrites the Markdown pages in a partial copy of the repository, so that
// no link leads to a file that the copy lacks. It runs in the root of the repository.
package main

import (
	"io/fs"
	"log"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// inlineLink captures a link's text, path and anchor.
var inlineLink = regexp.MustCompile(`\[((?:[^\[\]]|\[[^\[\]]*\])*)\]\(([^()\s#]+)(#[^()\s]*)?\)`)

type relinker struct {
	repository, shipped fs.FS
	sourceURL           string // The repository's root on the web. If it is empty, links become text.
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: relink DIRECTORY SOURCE-URL")
	}
	dir := os.Args[1]
	r := relinker{repository: os.DirFS("."), shipped: os.DirFS(dir), sourceURL: os.Args[2]}
	err := fs.WalkDir(r.shipped, ".", func(page string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(page) != ".md" {
			return err
		}
		text, err := fs.ReadFile(r.shipped, page)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(dir, page), []byte(r.rewrite(page, string(text))), 0o644)
	})
	if err != nil {
		log.Fatal(err)
	}
}

func (r relinker) rewrite(page, text string) string {
	return inlineLink.ReplaceAllStringFunc(text, func(link string) string {
		parts := inlineLink.FindStringSubmatch(link)
		label, target, anchor := parts[1], path.Join(path.Dir(page), parts[2]), parts[3]
		switch {
		case !r.isLeftOut(target):
			return link
		case r.sourceURL != "":
			return "[" + label + "](" + r.sourceURL + "/" + target + anchor + ")"
		case strings.Trim(label, "`") == target:
			return label
		default:
			return label + " (`" + target + "` in the source)"
		}
	})
}

// isLeftOut reports whether the copy lacks a file of the repository, or a part of a directory. It is
// false for URLs and for code that resembles a link, because those name nothing in the repository.
func (r relinker) isLeftOut(name string) bool {
	if _, err := fs.Stat(r.repository, name); err != nil {
		return false
	}
	err := fs.WalkDir(r.repository, name, func(name string, _ fs.DirEntry, _ error) error {
		_, err := fs.Stat(r.shipped, name)
		return err
	})
	return err != nil
}
