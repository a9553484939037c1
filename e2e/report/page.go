package report

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"regexp"

	"github.com/quorumwise/quorumwise/e2e/internal/pagestyle"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

//go:embed page.html timeline.html
var templateFiles embed.FS

// templates escape every value, so that names, errors and commands stay text in both HTML and SVG.
var templates = template.Must(template.New("").Funcs(template.FuncMap{
	"style": pagestyle.CSS,
	"add":   func(a, b int) int { return a + b },
}).ParseFS(templateFiles, "*.html"))

// section is one result on the page.
type section struct {
	scenario.Result
	ID       string // unique, and safe as an anchor and as a file name
	Attempts []attempt
}

type attempt struct {
	scenario.Try
	Timelines []timeline
}

// Timelines are those of the attempt that counts.
func (s section) Timelines() []timeline { return s.Attempts[len(s.Attempts)-1].Timelines }

var unsafeInID = regexp.MustCompile(`[^\w-]`)

func sections(results []scenario.Result) (all []section) {
	seen := map[string]int{}
	for _, r := range results {
		s := section{Result: r, ID: unsafeInID.ReplaceAllString(r.Scenario.Name, "_")}
		if seen[s.ID]++; seen[s.ID] > 1 {
			s.ID = fmt.Sprintf("%s.%d", s.ID, seen[s.ID])
		}
		for _, try := range r.Tries {
			s.Attempts = append(s.Attempts, attempt{try, timelines(try)})
		}
		all = append(all, s)
	}
	return all
}

func renderPage(run Run, results []scenario.Result) ([]byte, error) {
	var out bytes.Buffer
	err := templates.ExecuteTemplate(&out, "page.html", struct {
		Run
		Tally    string
		Groups   []group
		Sections []section
	}{run, tally(results), groups(results), sections(results)})
	return out.Bytes(), err
}

// unsafeInXML matches the control characters that make an XML parser reject the whole file.
var unsafeInXML = regexp.MustCompile(`[\x00-\x08\x0b\x0c\x0e-\x1f]`)

// writePictures writes the timelines of each result as a standalone SVG file.
func writePictures(dir string, results []scenario.Result) error {
	for _, s := range sections(results) {
		height := 0
		for _, t := range s.Timelines() {
			height = max(height, t.Height())
		}
		if height == 0 {
			continue
		}
		var out bytes.Buffer
		err := templates.ExecuteTemplate(&out, "picture", struct {
			section
			Height int
		}{s, height})
		if err != nil {
			return fmt.Errorf("%s.svg: %w", s.ID, err)
		}
		text := bytes.ToValidUTF8(unsafeInXML.ReplaceAll(out.Bytes(), nil), nil)
		if err := os.WriteFile(filepath.Join(dir, s.ID+".svg"), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
