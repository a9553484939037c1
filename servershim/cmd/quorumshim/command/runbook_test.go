package command

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const runbookURL = "https://github.com/quorumwise/quorumwise/blob/main/docs/runbook.md"

// runbookLinks returns the runbook_url of each shipped alert by the alert's name. It is empty for an alert that has none.
func runbookLinks(t *testing.T) map[string]string {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(deployed(t)["alerts.yaml"]), &file); err != nil {
		t.Fatal(err)
	}
	links := map[string]string{}
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			if rule.Alert != "" { // A recording rule needs no entry.
				links[rule.Alert] = rule.Annotations["runbook_url"]
			}
		}
	}
	if len(links) == 0 {
		t.Fatal("alerts.yaml has no alerts")
	}
	return links
}

// runbookEntries returns the text below each heading in the runbook's section "Alerts", by that heading.
func runbookEntries(t *testing.T) map[string]string {
	page, err := os.ReadFile("../../../../docs/runbook.md")
	if err != nil {
		t.Fatal(err)
	}
	entries := map[string]string{}
	_, alerts, _ := strings.Cut(string(page), "\n## Alerts\n")
	for _, section := range strings.Split(alerts, "\n### ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		if _, isRepeated := entries[heading]; isRepeated {
			t.Errorf("docs/runbook.md has two entries for %s, and a link reaches only the first", heading)
		}
		entries[heading] = text
	}
	return entries
}

func TestEveryAlertLinksToItsRunbookEntry(t *testing.T) {
	entries := runbookEntries(t)
	for alert, link := range runbookLinks(t) {
		// GitHub's anchor for a heading of one word is that word in lower case.
		if want := runbookURL + "#" + strings.ToLower(alert); link != want {
			t.Errorf("%s has the runbook_url %q, want %q", alert, link, want)
		}
		if _, exists := entries[alert]; !exists {
			t.Errorf("docs/runbook.md lacks the heading \"### %s\"", alert)
		}
	}
}

func TestEveryRunbookEntryHasAnAlert(t *testing.T) {
	links := runbookLinks(t)
	for heading := range runbookEntries(t) {
		if _, exists := links[heading]; !exists {
			t.Errorf("docs/runbook.md has an entry for %s, which is not in alerts.yaml", heading)
		}
	}
}

func TestEveryRunbookEntryHasItsThreeParts(t *testing.T) {
	for heading, text := range runbookEntries(t) {
		for _, label := range []string{"**Meaning:**", "**Check:**", "**Do:**"} {
			if !regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(label) + ` \S`).MatchString(text) {
				t.Errorf("the entry for %s lacks a line with %s and its text", heading, label)
			}
		}
	}
}
