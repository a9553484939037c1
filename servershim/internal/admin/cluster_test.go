package admin

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"unicode"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// cluster makes one member per letter: healthy, suspect, unhealthy or draining. Capitals are learners.
func cluster(states string) (members []Member) {
	for i, s := range states {
		m := Member{Name: fmt.Sprint("m", i+1), ID: membership.ID(i + 1), Learner: unicode.IsUpper(s)}
		m.State = map[rune]State{'h': Healthy, 's': Suspect, 'u': Unhealthy, 'd': Draining}[unicode.ToLower(s)]
		m.Quorum = !m.Learner && (m.State == Healthy || m.State == Draining)
		m.Serving = !m.Learner && (m.State == Healthy || m.State == Suspect)
		members = append(members, m)
	}
	return members
}

func endpoints(t *testing.T, text string) []endpoint.Endpoint {
	list, err := endpoint.ParseList(text)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestVerdict(t *testing.T) {
	for clusters, isRight := range map[string]func(error) bool{
		"hhh h hhH H":           func(err error) bool { return err == nil },
		"hhu hhd sss huu d duu": func(err error) bool { return errors.As(err, new(DegradedError)) },
		"uuu uuH":               func(err error) bool { return errors.As(err, new(OutageError)) },
	} {
		for states := range strings.FieldsSeq(clusters) {
			if err := Verdict(cluster(states)); !isRight(err) {
				t.Errorf("%s: %T %[2]v", states, err)
			}
		}
	}
}

func TestMayTheFirstMemberLeave(t *testing.T) {
	for states, want := range map[string]string{
		"hhh": "<nil>", "uhh": "<nil>", "hhhhu": "<nil>", "dhh": "<nil>", "Hhh": "<nil>", "hhhH": "<nil>",
		"hhu":  "m1 must stay: without it 1 of 3 voters are available, and quorum needs 2; m3 is unhealthy",
		"hhs":  "m3 is suspect",
		"hhd":  "m3 is draining",
		"hhH":  "1 of 2 voters",
		"hhuH": "1 of 3 voters",
		"hh":   "1 of 2 voters",
		"h":    "0 of 1 voters",
		"Huuh": "1 of 3 voters",
	} {
		members := cluster(states)
		if err := MayLeave(members, members[0]); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", states, err, want)
		}
	}
}

func TestFind(t *testing.T) {
	members := append(cluster("hh"), Member{ID: 3}) // The third has not started.
	members[0].ClientURLs = endpoints(t, "http://m2:2379,http://service:2379")
	members[1].ClientURLs = endpoints(t, "http://b:2379,http://[::1]:2379,http://service:2379")
	for text, want := range map[string]string{
		"m1": "m1", "m2": "m2", "m2\r": "m2", "2": "m2", "3": "3",
		"[::1]:2379": "m2", "http://[::1]:2379/": "m2", " b:2379": "m2", "b": "m2",
		"": "", "m4": "", "service:2379": "",
	} {
		if m, err := Find(members, text); m.String() != want || (err == nil) != (want != "") {
			t.Errorf("%q is %q (%v), want %q", text, m, err, want)
		}
	}
}

func TestSuccessorIsNeitherCorruptNorSlow(t *testing.T) {
	members := cluster("hHdhhh")
	members[3].Serving, members[4].SlowDisk = false, true
	for size, want := range map[int]string{6: "m6", 5: "m5"} {
		if got := successor(members[:size], members[0]); got.Name != want {
			t.Errorf("of %d members %s is chosen, want %s", size, got, want)
		}
	}
}

func TestCorruptMemberDoesNotCountForTheQuorum(t *testing.T) {
	members := cluster("hhu")
	members[2].Quorum = true // It passes checks, but does not serve.
	if MayLeave(members, members[0]) == nil {
		t.Error("m1 may leave although only m2 would serve")
	}
}
