// Package logged is for tests and scenarios, and checks the log of a client or gateway against what has really
// happened. It reads the log as an operator would.
package logged

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// These are the messages about incidents, without their common prefix.
const (
	Ejection  = "etcd member is unhealthy"
	Outage    = "an outage has ended"
	NewLeader = "etcd has a new leader"
	Slowness  = "etcd has a quorum, but its members answer slowly"
	Summary   = "incident summary"
)

// Line is one line of slog's text format.
type Line struct {
	Text    string
	Time    time.Time
	Message string
	Attrs   map[string]string
}

// Log is a series of lines.
type Log []Line

var attribute = regexp.MustCompile(`(\w+)=("(?:[^"\\]|\\.)*"|\S*)`)

// Parse skips the lines that have another format.
func Parse(text string) (log Log) {
	for text := range strings.Lines(text) {
		l := Line{Text: strings.TrimSpace(text), Attrs: make(map[string]string)}
		for _, match := range attribute.FindAllStringSubmatch(text, -1) {
			value, err := strconv.Unquote(match[2])
			if err != nil {
				value = match[2]
			}
			l.Attrs[match[1]] = value
		}
		var err error
		if l.Time, err = time.Parse(time.RFC3339, l.Attrs["time"]); err == nil {
			l.Message = strings.TrimPrefix(l.Attrs["msg"], "quorumwise: ")
			log = append(log, l)
		}
	}
	return log
}

// With returns the lines whose message begins with the text.
func (log Log) With(message string) (matching Log) {
	for _, l := range log {
		if strings.HasPrefix(l.Message, message) {
			matching = append(matching, l)
		}
	}
	return matching
}

// Total adds up a count over all incidents. The summary of one that is ongoing is repeated by the next, and so left out.
func (log Log) Total(key string) (sum int) {
	for _, l := range log.With(Summary) {
		if count, _ := strconv.Atoi(l.Attrs[key]); l.Attrs["status"] != "ongoing" {
			sum += count
		}
	}
	return sum
}

var lostLogins = regexp.MustCompile(`(\d+) login \(`)

// failedLogins adds up the logins that the final summaries list as lost.
func (log Log) failedLogins() (sum int) {
	for _, l := range log.With(Summary) {
		for _, match := range lostLogins.FindAllStringSubmatch(l.Attrs["lost"], -1) {
			if count, _ := strconv.Atoi(match[1]); l.Attrs["status"] != "ongoing" {
				sum += count
			}
		}
	}
	return sum
}

// Duration returns zero if the line lacks the attribute.
func (l Line) Duration(key string) time.Duration {
	d, _ := time.ParseDuration(l.Attrs[key])
	return d
}
