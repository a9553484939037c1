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
	otherTable    = section{"docs/dev/testing.md", "Checks of other behaviour"}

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

// citations has the names of the tests and scenarios that are cited for each guarantee or other statement.
type citations map[string][]string

// citedChecks returns what the two tables of checks cite. It fails unless the first table matches the guarantees and
// each cited test exists. An unknown scenario is found when it is played.
func citedChecks(files fs.FS) ([]check, error) {
	guarantees, guaranteesErr := readGuarantees(files)
	rows, rowsErr := readTable(files, checkTable)
	otherRows, otherErr := readTable(files, otherTable)
	tests, testsErr := findTests(files)
	if err := errors.Join(guaranteesErr, rowsErr, otherErr, testsErr); err != nil {
		return nil, err
	}
	problems := mismatches(guarantees, rows)
	var cited []check
	for _, name := range slices.Concat(rows.names(), otherRows.names()) {
		c := check{name, tests[name]}
		if strings.HasPrefix(name, "Test") && c.dir == "" {
			problems = append(problems, fmt.Errorf("%s cites %s, which does not exist", checkTable.page, name))
		}
		if !slices.Contains(cited, c) {
			cited = append(cited, c)
		}
	}
	return cited, errors.Join(problems...)
}

// names returns all cited names, in the alphabetical order of their statements.
func (c citations) names() (all []string) {
	for _, statement := range slices.Sorted(maps.Keys(c)) {
		all = append(all, c[statement]...)
	}
	return all
}

// mismatches requires a row for each guarantee, with the check that the guarantee names, and a guarantee for each row.
func mismatches(guarantees, rows citations) (problems []error) {
	for _, guarantee := range slices.Sorted(maps.Keys(guarantees)) {
		isInRow := func(name string) bool { return slices.Contains(rows[guarantee], name) }
		switch {
		case rows[guarantee] == nil:
			problems = append(problems, fmt.Errorf("%s cites no test or scenario for the guarantee %q", checkTable.page, guarantee))
		case !slices.ContainsFunc(guarantees[guarantee], isInRow):
			problems = append(problems, fmt.Errorf("the guarantee %q names no check of its row in %s", guarantee, checkTable.page))
		}
	}
	for _, row := range slices.Sorted(maps.Keys(rows)) {
		if _, exists := guarantees[row]; !exists {
			problems = append(problems, fmt.Errorf("%s has a row for %q, which %s lacks", checkTable.page, row, guaranteeList.page))
		}
	}
	return problems
}

// readGuarantees returns what each guarantee cites, by its bold words, or by its whole first line if it has none.
func readGuarantees(files fs.FS) (citations, error) {
	lines, err := guaranteeList.lines(files)
	if err != nil {
		return nil, err
	}
	guarantees := make(citations)
	var current string
	for _, line := range lines {
		if item, isItem := strings.CutPrefix(line, "- "); isItem {
			current = item
			if bold := boldWords.FindStringSubmatch(item); bold != nil {
				current = bold[1]
			}
		}
		if current != "" {
			guarantees[current] = append(guarantees[current], namesIn(line)...)
		}
	}
	if len(guarantees) == 0 {
		return nil, fmt.Errorf("%s has no list under the heading %s", guaranteeList.page, guaranteeList.heading)
	}
	return guarantees, nil
}

// namesIn returns the names of the tests and scenarios that a text cites.
func namesIn(text string) (names []string) {
	for _, match := range citation.FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	return names
}

// readTable returns what each row of a table cites, by the row's first cell. It leaves out rows that cite nothing.
func readTable(files fs.FS, table section) (citations, error) {
	lines, err := table.lines(files)
	rows := make(citations)
	for _, line := range lines {
		cells, isRow := strings.CutPrefix(line, "| ")
		if !isRow {
			continue
		}
		statement, checks, _ := strings.Cut(cells, " | ")
		if names := namesIn(checks); names != nil {
			rows[statement] = append(rows[statement], names...)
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
