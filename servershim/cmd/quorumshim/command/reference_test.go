package command

import (
	"io/fs"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

var repository = os.DirFS("../../../..")

func referenceSection(t *testing.T, heading string) string {
	return manualSection(t, "docs/reference.md", heading)
}

// manualSection returns the text between a heading and the next one.
func manualSection(t *testing.T, path, heading string) string {
	page, err := fs.ReadFile(repository, path)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(strings.ReplaceAll(string(page), "\r", ""), "# "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", path, heading)
	}
	section, _, _ := strings.Cut(rest, "\n#")
	return section
}

// referenceRows returns the names in the first column of the sections' tables.
func referenceRows(t *testing.T, headings ...string) (rows []string) {
	tableRow := regexp.MustCompile("(?m)^\\| `([^`]+)`")
	for _, heading := range headings {
		for _, match := range tableRow.FindAllStringSubmatch(referenceSection(t, heading), -1) {
			rows = append(rows, match[1])
		}
	}
	return rows
}

func expectRows(t *testing.T, rows, names []string) {
	t.Helper()
	for _, name := range names {
		if !slices.Contains(rows, name) {
			t.Errorf("docs/reference.md needs a row for %s", name)
		}
	}
	for _, name := range rows {
		if !slices.Contains(names, name) {
			t.Errorf("docs/reference.md lists %s, which does not exist", name)
		}
	}
}

// findInSource returns the first group of each match in the product's code. A running process
// would not show a metric or a warning before its first occurrence.
func findInSource(t *testing.T, pattern string) (found []string) {
	expression := regexp.MustCompile(pattern)
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(repository, path)
		for _, match := range expression.FindAllStringSubmatch(string(source), -1) {
			found = append(found, match[1])
		}
		return err
	}
	for _, dir := range []string{"client", "healthsvc", "membership", "picker", "prober", "servershim"} {
		if err := fs.WalkDir(repository, dir, visit); err != nil {
			t.Fatal(err)
		}
	}
	return found
}

// The manual leaves the flags to --help.
func TestHelpDescribesEveryFlag(t *testing.T) {
	for _, cmd := range newCommand().Commands() {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" || f.Hidden {
				t.Errorf("%s --help does not describe --%s", cmd.CommandPath(), f.Name)
			}
		})
	}
}

func TestReferenceListsMetrics(t *testing.T) {
	expectRows(t, referenceRows(t, "Shim metrics", "Gateway metrics", "Client metrics"), findInSource(t, `"(quorum(?:shim|wise)_\w+)"`))
}

func TestReferenceListsWarningCauses(t *testing.T) {
	expectRows(t, referenceRows(t, "Warning causes"), findInSource(t, `\bCause = "(\w+)"`))
}

func TestReferenceListsEtcdctlVariables(t *testing.T) {
	section := referenceSection(t, "Input")
	for _, flag := range slices.Concat(etcdctlFlags, etcdctlTLSFlags, etcdctlLoginFlags) {
		if variable := etcdctlEnvironment.variable(flag); !strings.Contains(section, "`"+variable+"`") {
			t.Errorf("docs/reference.md does not list %s", variable)
		}
	}
}

func TestReferenceListsJSONFields(t *testing.T) {
	section := referenceSection(t, "Status JSON")
	for field := range reflect.TypeFor[row]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); !strings.Contains(section, "`"+name+"`") {
			t.Errorf("docs/reference.md does not list the JSON field %s", name)
		}
	}
}

func TestReferenceListsLabelsOfClientMetrics(t *testing.T) {
	section := strings.NewReplacer("`", "", ", ", ",").Replace(referenceSection(t, "Client metrics"))
	metrics := regexp.MustCompile(`fqName: "(\w+)".*variableLabels: ({.*?})`).FindAllStringSubmatch(describeClientMetrics(), -1)
	if len(metrics) == 0 {
		t.Fatal("the client describes no metric")
	}
	for _, metric := range metrics {
		if cell := strings.TrimSuffix(metric[1]+" "+metric[2], " {}"); !strings.Contains(section, "| "+cell+" |") {
			t.Errorf("docs/reference.md needs a row for %s", cell)
		}
	}
}

// Clients in other languages spell the headers out.
func TestProtocolPageListsTheHeaders(t *testing.T) {
	const page = "docs/health-protocol.md"
	documented := regexp.MustCompile(`etcd-[a-z-]+`).FindAllString(manualSection(t, page, "Headers"), -1)
	sent := findInSource(t, `\bheader\w+ += "(etcd-[a-z-]+)"`)
	slices.Sort(documented)
	slices.Sort(sent)
	if !slices.Equal(documented, sent) {
		t.Errorf("%s lists %v, but the code has %v", page, documented, sent)
	}
}
