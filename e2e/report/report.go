// Package report is for authors of their own scenario runners, and formats the results of [scenario.Run]. [Line] and
// [Summary] return text for a terminal, and [WriteRun] writes an HTML page with timelines, JSON and JUnit XML. Reports
// show waits in wall-clock time, and mark the part in which the cluster had no leader.
//
// The package is a building block of the partition command, without a promise of compatibility. To test an application,
// start with [github.com/quorumwise/quorumwise/e2e/partitiontest].
package report

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// Run describes how a set of results was produced.
type Run struct {
	// Date is the time of the run.
	Date time.Time `json:"date"`
	// Command is the command line that started the run. It may be empty.
	Command string `json:"command,omitempty"`
	// Versions names the versions of the software under test, as free text. It may be empty.
	Versions string `json:"versions,omitempty"`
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

// Well reports whether the results are a success: at least one scenario passed, and none failed or was broken.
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
