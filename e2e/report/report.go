// Package report presents the results of scenarios: on a terminal, as an HTML page with timelines, and as JSON
// and JUnit XML. It shows wall-clock time, and marks the part of it in which the cluster had no leader.
package report

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// Run says how a set of results was produced.
type Run struct {
	Date     time.Time `json:"date"`
	Command  string    `json:"command,omitempty"`
	Versions string    `json:"versions,omitempty"`
}

// Write is [WriteRun] for a run of which only the date is known.
//
// Deprecated: Use [WriteRun].
func Write(dir string, results []scenario.Result) (page string, err error) {
	return WriteRun(dir, Run{Date: time.Now()}, results)
}

// WriteRun writes index.html, results.json, junit.xml and one SCENARIO.svg per result into a directory. It
// returns the path of the page.
func WriteRun(dir string, run Run, results []scenario.Result) (page string, err error) {
	for name, render := range map[string]func(Run, []scenario.Result) ([]byte, error){
		"index.html": renderPage, "results.json": renderJSON, "junit.xml": renderJUnit,
	} {
		text, err := render(run, results)
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			return "", err
		}
	}
	if err := writePictures(dir, results); err != nil {
		return "", err
	}
	return filepath.Join(dir, "index.html"), nil
}

// Well reports whether nothing failed and something passed.
func Well(results []scenario.Result) bool {
	n := count(results)
	return n[scenario.Failed] == 0 && n[scenario.Broken] == 0 && n[scenario.Passed] > 0
}

func count(results []scenario.Result) map[scenario.Status]int {
	n := map[scenario.Status]int{}
	for _, r := range results {
		n[r.Status]++
	}
	return n
}
