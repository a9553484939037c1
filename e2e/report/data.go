package report

import (
	"encoding/json"
	"encoding/xml"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

type jsonResult struct {
	Name   string          `json:"name"`
	About  string          `json:"about"`
	Status scenario.Status `json:"status"`
	Plays  []jsonPlay      `json:"plays"`
}

type jsonPlay struct {
	Status  scenario.Status          `json:"status"`
	Why     []string                 `json:"why,omitempty"`
	Clients map[string]judge.Summary `json:"clients,omitempty"`
}

type jsonReport struct {
	Summary   string       `json:"summary"`
	Run       Run          `json:"run"`
	Scenarios []jsonResult `json:"scenarios"`
}

func renderJSON(run Run, results []scenario.Result) ([]byte, error) {
	all := []jsonResult{}
	for _, r := range results {
		j := jsonResult{Name: r.Scenario.Name, About: r.Scenario.About, Status: r.Status}
		for _, t := range r.Tries {
			j.Plays = append(j.Plays, jsonPlay{t.Status, t.Why, t.Sums})
		}
		all = append(all, j)
	}
	return json.MarshalIndent(jsonReport{Headline(results), run, all}, "", "  ")
}

type junitSuite struct {
	XMLName  xml.Name    `xml:"testsuite"`
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Name    string     `xml:"name,attr"`
	Class   string     `xml:"classname,attr"`
	Time    float64    `xml:"time,attr"`
	Failure *junitText `xml:"failure,omitempty"`
	Error   *junitText `xml:"error,omitempty"`
	Skipped *junitText `xml:"skipped,omitempty"`
}

type junitText struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

func renderJUnit(_ Run, results []scenario.Result) ([]byte, error) {
	n := count(results)
	suite := junitSuite{Name: "partition", Tests: len(results), Failures: n[scenario.Failed], Errors: n[scenario.Broken]}
	for _, r := range results {
		last := r.Last()
		c := junitCase{Name: r.Scenario.Name, Class: "partition", Time: last.Play.Ended.Sub(last.Play.Began).Seconds()}
		text := &junitText{string(r.Status), strings.Join(last.Why, "\n")}
		switch r.Status {
		case scenario.Passed:
		case scenario.Failed:
			c.Failure = text
		case scenario.Broken:
			c.Error = text
		default:
			c.Skipped = text
			suite.Skipped++
		}
		suite.Cases = append(suite.Cases, c)
	}
	out, err := xml.MarshalIndent(suite, "", "  ")
	return append([]byte(xml.Header), out...), err
}
