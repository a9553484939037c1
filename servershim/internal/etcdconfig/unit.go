package etcdconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/unit"
)

var (
	serviceSection  = regexp.MustCompile(`(?m)^\s*\[Service\]`)
	unitDirective   = regexp.MustCompile(`(?m)^\s*(Environment|EnvironmentFile|ExecStart)\s*=`)
	unitComment     = regexp.MustCompile(`(?m)^[ \t]*[#;].*\n?`)
	wordReference   = regexp.MustCompile(`^\$\w+$`)
	bracedReference = regexp.MustCompile(`\$\$|\$\{\w+\}`)
)

// unitDirs holds systemd's directories for system units, from the lowest priority to the highest.
var unitDirs = []string{"/lib/systemd/system", "/usr/lib/systemd/system", "/usr/local/lib/systemd/system", "/run/systemd/system", "/etc/systemd/system"}

// isUnit tells a unit from an environment file, which can have section headings too.
func isUnit(text string) bool {
	return serviceSection.MatchString(text) && (unitDirective.MatchString(text) || !activeVariable.MatchString(text))
}

type directive string

const (
	environment      directive = "Environment"
	environmentFile  directive = "EnvironmentFile"
	execStart        directive = "ExecStart"
	workingDirectory directive = "WorkingDirectory"
)

// service holds the values of each directive in a unit's [Service] sections, in their order.
type service map[directive][]string

// loadUnit reads the whole service to which a unit or drop-in belongs, because any of its files
// can restrict clients.
func loadUnit(path, text string) (Config, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return Config{}, err
	}
	name, files := unitFiles(path)
	s := make(service)
	for _, file := range files {
		if file == path {
			err = s.add(name, text) // A pipe can be read only once.
		} else {
			err = readFile(file, func(text string) error { return s.add(name, text) })
		}
		if err != nil {
			return Config{}, err
		}
	}
	return s.config()
}

// unitFiles returns the name of the service, and its files in the order in which systemd applies them.
func unitFiles(path string) (name string, files []string) {
	unitPath := path
	if dir := filepath.Dir(path); strings.HasSuffix(dir, ".service.d") && filepath.Ext(path) == ".conf" {
		unitPath = strings.TrimSuffix(dir, ".d")
	}
	name, dirs := filepath.Base(unitPath), []string{filepath.Dir(unitPath)}
	if slices.Contains(unitDirs, dirs[0]) {
		dirs = unitDirs
	}
	dropIns := make(map[string]string)
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			files = []string{filepath.Join(dir, name)}
		}
		matches, _ := fs.Glob(os.DirFS(filepath.Join(dir, name+".d")), "[^.]*.conf")
		for _, match := range matches {
			dropIns[match] = filepath.Join(dir, name+".d", match)
		}
	}
	for _, dropIn := range slices.Sorted(maps.Keys(dropIns)) {
		files = append(files, dropIns[dropIn])
	}
	return strings.TrimSuffix(name, ".service"), files
}

// add applies one file of the named service. An empty value resets its directive.
func (s service) add(name, text string) error {
	// The library takes a comment between continued lines for part of the value.
	options, err := unit.DeserializeOptions(strings.NewReader(unitComment.ReplaceAllString(text, "")))
	if err != nil {
		return fmt.Errorf("%w: check the unit with 'systemd-analyze verify'", err)
	}
	host, _ := os.Hostname()
	prefix, instance, _ := strings.Cut(name, "@")
	replacer := strings.NewReplacer("\\\n", " ", "%%", "%", "%H", host, "%N", name, "%n", name+".service", "%p", prefix, "%i", instance)
	for _, option := range options {
		switch key := directive(option.Name); {
		case option.Section != "Service":
		case option.Value == "":
			delete(s, key)
		default:
			s[key] = append(s[key], replacer.Replace(option.Value))
		}
	}
	return nil
}

func (s service) config() (Config, error) {
	p := newProcess()
	if err := s.setVariables(p); err != nil {
		return Config{}, err
	}
	if err := s.setArguments(p); err != nil {
		return Config{}, err
	}
	// A unit without a command is a drop-in, and only its environment can show that it is etcd's.
	if len(s[execStart]) == 0 && len(p.absentFiles) == 0 && !p.hasEtcdVariable() {
		return Config{}, errNoSettings
	}
	c, err := p.config()
	// The absent file is where the variable would be set, so the URLs are as unknown as without the flag.
	if len(p.absentFiles) > 0 && isVariable(c.ListenClientURLs) {
		c.ListenClientURLs = ""
	}
	for _, dir := range s[workingDirectory] {
		c.Origin.workingDir = strings.TrimPrefix(dir, "-")
	}
	return c, err
}

// setVariables lets environment files override Environment= wherever they stand, as systemd does.
func (s service) setVariables(p *process) error {
	for _, line := range s[environment] {
		words, err := splitWords(line)
		if err != nil {
			return fmt.Errorf("%s: %w", environment, err)
		}
		for _, word := range words {
			p.assign(word)
		}
	}
	for _, file := range s[environmentFile] {
		file, optional := strings.CutPrefix(file, "-")
		if strings.ContainsAny(file, "%*?[") {
			return fmt.Errorf("%s: %s has a wildcard or an unsupported specifier: give that file itself", environmentFile, file)
		}
		if err := readFile(file, p.addVariables); optional && errors.Is(err, fs.ErrNotExist) {
			p.absentFiles = append(p.absentFiles, file)
		} else if err != nil {
			return fmt.Errorf("%s: %w", environmentFile, err)
		}
	}
	return nil
}

// setArguments expands ${NAME} within a word, and a word $NAME to any number of words.
func (s service) setArguments(p *process) error {
	words, err := splitWords(strings.Join(s[execStart], " "))
	if err != nil {
		return fmt.Errorf("%s: %w", execStart, err)
	}
	if len(words) == 0 {
		return p.addFlagVariables()
	}
	command := words[:1:1]
	for _, word := range words[1:] {
		if !wordReference.MatchString(word) {
			command = append(command, bracedReference.ReplaceAllStringFunc(word, p.expand))
		} else if p.variables[word[1:]] != "" {
			expansion, err := splitWords(p.expand(word))
			if err != nil {
				return fmt.Errorf("%s: %w", word, err)
			}
			command = append(command, expansion...)
		}
	}
	return p.run(command)
}
