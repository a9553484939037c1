// Package warned is for the scenarios and the twin test, and finds the warnings that blame the set-up in the logs of
// clients, gateways and shims. Each warning is logged when it is raised, so the logs also show those that nobody has
// asked for.
package warned

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/logged"
	"github.com/quorumwise/quorumwise/prober"
)

// SkippedAddress stands for the line in which discovery rejects an address, which has no cause.
const SkippedAddress prober.Cause = "skipped_address"

var causeOfWarning = regexp.MustCompile(`WARN .* cause=(\w+) remedy=`)

// Falsely returns the first line for each cause in each log of a directory, unless the set-up justifies the cause.
// checks_fail blames nothing: it reports an outage.
func Falsely(dir string, justified ...prober.Cause) (lines []string, err error) {
	err = eachLog(dir, func(name, text string) {
		ignored := append([]prober.Cause{prober.CauseChecksFail}, justified...)
		for line := range strings.Lines(text) {
			if cause, found := causeOf(line); found && !slices.Contains(ignored, cause) {
				ignored = append(ignored, cause)
				lines = append(lines, name+" blames a correct set-up: "+strings.TrimSpace(line))
			}
		}
	})
	return lines, err
}

// Since returns when a log of a directory has first warned with the cause, or zero.
func Since(dir string, wanted prober.Cause) (first time.Time, err error) {
	err = eachLog(dir, func(_, text string) {
		for line := range strings.Lines(text) {
			if cause, found := causeOf(line); !found || cause != wanted {
				continue
			}
			if parsed := logged.Parse(line); len(parsed) > 0 && (first.IsZero() || parsed[0].Time.Before(first)) {
				first = parsed[0].Time
			}
		}
	})
	return first, err
}

func eachLog(dir string, read func(name, text string)) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) != ".log" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return err
		}
		read(entry.Name(), string(text))
	}
	return nil
}

func causeOf(line string) (cause prober.Cause, found bool) {
	if match := causeOfWarning.FindStringSubmatch(line); match != nil {
		return prober.Cause(match[1]), true
	}
	return SkippedAddress, strings.Contains(line, "discovery skipped an address")
}
