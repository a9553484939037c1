package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// section is the part of a page under a heading of the second level.
type section struct{ page, heading string }

var (
	guaranteeList = section{"docs/guarantees.md", "Guarantees"}
	checkTable    = section{"docs/dev/testing.md", "Checks of the guarantees"}

	// A guarantee is known by the bold words with which it begins, without their final punctuation.
	boldWords = regexp.MustCompile(`^\*\*([^*]*[^*.,])[.,]?\*\*`)
	// A citation is the name of a test or of a scenario, in backticks.
	citation     = regexp.MustCompile("`(Test[A-Za-z0-9]+|[a-z]+(?:-[a-z]+)+)`")
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
)

// check is a test or scenario that a guarantee cites.
type check struct {
	name string
	dir  string // It is empty for a scenario.
}

// String returns the line that .ci/steps/guarantees reads.
func (c check) String() string {
	if c.dir == "" {
		return c.name
	}
	return c.name + " ./" + c.dir
}

// citedChecks returns what the table of checks cites. It fails unless each guarantee has a row that cites something,
// each such row has a guarantee, and each cited test exists. An unknown scenario is found when it is played.
func citedChecks(files fs.FS) ([]check, error) {
	guarantees, guaranteesErr := readGuarantees(files)
	rows, rowsErr := readCitations(files)
	tests, testsErr := findTests(files)
	if err := errors.Join(guaranteesErr, rowsErr, testsErr); err != nil {
		return nil, err
	}
	var cited []check
	var problems []error
	for _, guarantee := range guarantees {
		if rows[guarantee] == nil {
			problems = append(problems, fmt.Errorf("%s cites no test or scenario for the guarantee %q", checkTable.page, guarantee))
		}
	}
	for _, row := range slices.Sorted(maps.Keys(rows)) {
		if !slices.Contains(guarantees, row) {
			problems = append(problems, fmt.Errorf("%s has a row for %q, which %s lacks", checkTable.page, row, guaranteeList.page))
		}
		for _, name := range rows[row] {
			c := check{name, tests[name]}
			if strings.HasPrefix(name, "Test") && c.dir == "" {
				problems = append(problems, fmt.Errorf("%s cites %s, which does not exist", checkTable.page, name))
			}
			if !slices.Contains(cited, c) {
				cited = append(cited, c)
			}
		}
	}
	return cited, errors.Join(problems...)
}

// readGuarantees returns the bold words of each guarantee, or its whole line if it has none.
func readGuarantees(files fs.FS) ([]string, error) {
	lines, err := guaranteeList.lines(files)
	if err != nil {
		return nil, err
	}
	var guarantees []string
	for _, line := range lines {
		item, isItem := strings.CutPrefix(line, "- ")
		if !isItem {
			continue
		}
		if bold := boldWords.FindStringSubmatch(item); bold != nil {
			item = bold[1]
		}
		guarantees = append(guarantees, item)
	}
	if len(guarantees) == 0 {
		return nil, fmt.Errorf("%s has no list under the heading %s", guaranteeList.page, guaranteeList.heading)
	}
	return guarantees, nil
}

// readCitations returns the names that each row of the table cites, by the row's first cell.
func readCitations(files fs.FS) (map[string][]string, error) {
	lines, err := checkTable.lines(files)
	rows := make(map[string][]string)
	for _, line := range lines {
		cells, isRow := strings.CutPrefix(line, "| ")
		if !isRow {
			continue
		}
		guarantee, checks, _ := strings.Cut(cells, " | ")
		for _, match := range citation.FindAllStringSubmatch(checks, -1) {
			rows[guarantee] = append(rows[guarantee], match[1])
		}
	}
	return rows, err
}

func (s section) lines(files fs.FS) ([]string, error) {
	source, err := fs.ReadFile(files, s.page)
	if err != nil {
		return nil, err
	}
	_, rest, found := strings.Cut(string(source), "\n## "+s.heading+"\n")
	if !found {
		return nil, fmt.Errorf("%s lacks the heading %s", s.page, s.heading)
	}
	text, _, _ := strings.Cut(rest, "\n## ")
	return strings.Split(text, "\n"), nil
}

// findTests returns the directory of each test function, whatever its build constraints.
func findTests(files fs.FS) (map[string]string, error) {
	tests := make(map[string]string)
	return tests, walkSources(files, func(name string) error {
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(files, name)
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			tests[string(match[1])] = path.Dir(name)
		}
		return err
	})
}
