package discovery

import (
	"testing"
	"time"
)

// Every client sees an election at the same moment.
func TestFailureStartsNoSurveyOfAListOfMembers(t *testing.T) {
	for _, isList := range []bool{false, true} {
		p := newPace()
		p.isList = isList
		if _, sooner := p.onFailure(time.Unix(1000, 0)); sooner == isList {
			t.Errorf("list of members: %v, but an early survey: %v", isList, sooner)
		}
	}
}
