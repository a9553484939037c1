package endpoint

import (
	"fmt"
	"regexp"
	"strings"
)

// userInfo matches "user:password@" in an HTTP URL. clientv3 ignores it, and it must not reach a log.
var userInfo = regexp.MustCompile(`(?i)(https?://)[^/,\s]*@`)

// ParseList reads endpoints that are separated by commas, spaces or line breaks, each as [Parse]
// does. It keeps their order, and drops empty entries and duplicates. The result may be empty.
func ParseList(values ...string) ([]Endpoint, error) { return parseList(values, ClientPort) }

func parseList(values []string, defaultPort string) ([]Endpoint, error) {
	text := userInfo.ReplaceAllString(strings.Join(values, ","), "$1")
	var list []Endpoint
	index := make(map[string]int)
	for _, entry := range splitList(text) {
		e, err := parseEntry(entry, defaultPort)
		if err != nil {
			if strings.Contains(text, "@") {
				return nil, fmt.Errorf("an endpoint is invalid (not shown, as it may contain a password): %w", err)
			}
			return nil, fmt.Errorf("%.200q: %w: want host:port, or a URL such as http://127.0.0.1:%s", entry, err, defaultPort)
		}
		i, duplicate := index[e.Key()]
		switch {
		case !duplicate:
			index[e.Key()] = len(list)
			list = append(list, e)
		case list[i].Scheme == "":
			list[i].Scheme = e.Scheme
		case e.Scheme != "" && e.Scheme != list[i].Scheme:
			return nil, fmt.Errorf("%s is also listed as %s: use one scheme", list[i], e)
		}
	}
	return list, nil
}

func splitList(text string) []string {
	var entries []string
	for field := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' || r == '\r' }) {
		field = strings.TrimSpace(field)
		if _, ok := cutSocket(field); ok && !strings.Contains(field, " unix") {
			entries = append(entries, field) // A path may contain spaces.
		} else {
			entries = append(entries, strings.Fields(field)...)
		}
	}
	return entries
}
