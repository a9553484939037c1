package token

import (
	"fmt"
	"regexp"
	"testing"
)

// FuzzParseSimple requires that we find the index for which a member would wait.
func FuzzParseSimple(f *testing.F) {
	for _, seed := range []string{"", "abc.12", ".0", "abc.", "abc.-1", "abc.+1", "a.1.2", "abc.99999999999999999999"} {
		f.Add(seed)
	}
	shape := regexp.MustCompile(`^[^.]*\.0*([0-9]+)$`)
	f.Fuzz(func(t *testing.T, value string) {
		got, isSimple := ParseSimple(value)
		match := shape.FindStringSubmatch(value)
		fits := match != nil && len(match[1]) < 20 && len(value) <= maxSimpleLength
		isRight := match != nil && match[1] == fmt.Sprint(got.Index)
		if isSimple && !isRight || fits && !isSimple {
			t.Errorf("ParseSimple(%q) = %v, %t", value, got, isSimple)
		}
	})
}
