package etcdconfig

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	shells = []string{"sh", "bash", "dash", "ash"}
	// These options add no settings, unlike -l, with which a shell reads its profile.
	shellOption    = regexp.MustCompile(`^-[ceuvx]+$`)
	assignmentWord = regexp.MustCompile(`^\w+=`)
	// etcdBinary allows for a version and a platform. Any other program whose name begins with etcd is taken for a wrapper.
	etcdBinary = regexp.MustCompile(`^etcd([-_]?v?\d[\d.]*)?([-_]linux[-_]\w+)?$`)
)

var errNotEtcd = errors.New("its command does not start etcd")

// run takes the variables and arguments of etcd from a command line, which may lead through env and
// one shell. It refuses any other program, which can add settings that we do not see.
func (p *process) run(command []string) error {
	command = p.skipEnv(command)
	program := command[0]
	if script, ok := shellScript(command); ok {
		if err := p.runScript(script); err != nil {
			return fmt.Errorf("it runs %s, and %w: give etcd's YAML or environment file", program, err)
		}
		return nil
	}
	if !isEtcd(program) {
		return fmt.Errorf("it runs %s instead of etcd: give etcd's YAML or environment file", program)
	}
	p.start(command)
	return nil
}

// runScript does not quote the script in its errors, because it may contain passwords.
func (p *process) runScript(script string) error {
	command, err := p.evaluate(script)
	if err != nil {
		return err
	}
	if len(command) > 0 && command[0] == "exec" {
		command = command[1:]
	}
	if command = p.skipEnv(command); len(command) == 0 || !isEtcd(command[0]) {
		return errNotEtcd
	}
	p.start(command)
	return nil
}

// start takes the command that is left after env and the shell.
func (p *process) start(command []string) {
	p.arguments = command[1:]
	if !etcdBinary.MatchString(path.Base(command[0])) {
		p.wrapper = command[0]
	}
}

// skipEnv applies "env NAME=value..." and returns the command after it. It leaves any other use of
// env as it is.
func (p *process) skipEnv(command []string) []string {
	if len(command) == 0 || path.Base(command[0]) != "env" {
		return command
	}
	rest := command[1:]
	end := slices.IndexFunc(rest, func(word string) bool { return !assignmentWord.MatchString(word) })
	if end < 0 || strings.HasPrefix(rest[end], "-") {
		return command
	}
	for _, word := range rest[:end] {
		p.assign(word)
	}
	return rest[end:]
}

// assign sets a variable from a word NAME=value.
func (p *process) assign(word string) {
	name, value, _ := strings.Cut(word, "=")
	p.variables[name] = value
}

// shellScript returns the script of a command such as "sh -c SCRIPT".
func shellScript(command []string) (script string, ok bool) {
	if len(command) < 3 || !slices.Contains(shells, path.Base(command[0])) {
		return "", false
	}
	options, script := command[1:len(command)-1], command[len(command)-1]
	hasOtherOption := slices.ContainsFunc(options, func(option string) bool { return !shellOption.MatchString(option) })
	return script, !hasOtherOption && strings.Contains(strings.Join(options, ""), "c")
}

func isEtcd(program string) bool { return strings.HasPrefix(path.Base(program), "etcd") }
