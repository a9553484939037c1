package etcdconfig

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

var (
	assignment = regexp.MustCompile(`^(?:export[ \t]+)?(\w+)[ \t]*=`)
	reference  = regexp.MustCompile(`\$\w+|\$\{\w+\}`)
	// A value is a sequence of quoted strings, escaped characters, spaces and plain text.
	valuePart = regexp.MustCompile(`(?s)^(?:"(?:[^"\\]|\\.)*"|'[^']*'|\\.?|[ \t]+|[^"'\\ \t\n]+)`)
	unescaper = strings.NewReplacer("\\\n", "", `\"`, `"`, `\\`, `\`, `\ `, " ")
)

// maxExpansion limits the bytes that variable references add, which could double on every line.
const maxExpansion = 1 << 20

// parseEnvironment reads a file as systemd's EnvironmentFile or a shell would. Its errors do not
// quote the file, which may contain passwords.
func parseEnvironment(text string) (Config, error) {
	p := environmentParser{rest: text, variables: make(map[string]string)}
	for p.rest != "" {
		p.rest = strings.TrimLeft(p.rest, " \t\n")
		before := text[:len(text)-len(p.rest)]
		if err := p.statement(); err != nil {
			return Config{}, fmt.Errorf("line %d: %w", strings.Count(before, "\n")+1, err)
		}
	}
	var c Config
	for flag, field := range c.fieldsByFlag() {
		*field = p.variables["ETCD_"+strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))]
		if value, ok := flagValue(p.variables["DAEMON_ARGS"]+" "+p.variables["ETCD_OPTS"], flag); ok {
			*field = value
		}
	}
	return c, nil
}

func (c *Config) fieldsByFlag() map[string]*string {
	return map[string]*string{
		"config-file":             &c.configFile,
		"listen-client-urls":      &c.ListenClientURLs,
		"advertise-client-urls":   &c.AdvertiseClientURLs,
		"listen-client-http-urls": &c.ListenClientHTTPURLs,
		"listen-metrics-urls":     &c.ListenMetricsURLs,
		"election-timeout":        &c.ElectionTimeout,
		"cert-file":               &c.Security.CertFile,
		"key-file":                &c.Security.KeyFile,
		"client-cert-file":        &c.Security.ClientCertFile,
		"client-key-file":         &c.Security.ClientKeyFile,
		"trusted-ca-file":         &c.Security.TrustedCAFile,
		"client-cert-auth":        &c.Security.ClientCertAuth,
	}
}

// flagValue finds a flag among the arguments that a unit file takes from a variable.
func flagValue(arguments, flag string) (value string, found bool) {
	words := strings.Fields(arguments)
	for i, word := range words {
		name, inline, hasInline := strings.Cut(word, "=")
		switch {
		case name != "--"+flag && name != "-"+flag:
			continue
		case hasInline:
			value = inline
		case i+1 < len(words) && !strings.HasPrefix(words[i+1], "-"):
			value = words[i+1]
		default:
			value = "true"
		}
		found = true
	}
	return strings.Trim(value, `"'`), found
}

type environmentParser struct {
	rest      string // The text that has not been read.
	variables map[string]string
	expanded  int // Bytes that references have added.
}

// statement reads one assignment. Like systemd, it skips any other line.
func (p *environmentParser) statement() (err error) {
	if match := assignment.FindStringSubmatch(p.rest); match != nil {
		p.rest = p.rest[len(match[0]):]
		p.variables[match[1]], err = p.value()
	}
	_, p.rest, _ = strings.Cut(p.rest, "\n")
	return err
}

// value reads up to the end of the line or a comment. Quotes and backslashes continue a line.
func (p *environmentParser) value() (string, error) {
	var value strings.Builder
	for p.rest != "" && p.rest[0] != '\n' {
		part := valuePart.FindString(p.rest)
		if part == "" || swallowsAssignment(part) {
			return "", errors.New("a quote is not closed")
		}
		p.rest = p.rest[len(part):]
		if strings.TrimSpace(part) == "" && strings.HasPrefix(p.rest, "#") {
			break
		}
		value.WriteString(p.interpret(part))
		if p.expanded > maxExpansion {
			return "", errors.New("variables expand to more than 1 MiB")
		}
	}
	return strings.TrimSpace(value.String()), nil
}

// swallowsAssignment reports whether a quoted string runs on into the setting on a later line.
func swallowsAssignment(part string) bool {
	_, laterLines, _ := strings.Cut(part, "\n")
	return activeVariable.MatchString(laterLines)
}

func (p *environmentParser) interpret(part string) string {
	switch part[0] {
	case '\'':
		return part[1 : len(part)-1]
	case '"':
		part = part[1 : len(part)-1]
	}
	return reference.ReplaceAllStringFunc(unescaper.Replace(part), p.expand)
}

// expand leaves a variable that the file does not define as it is, so that a later error names it.
func (p *environmentParser) expand(reference string) string {
	value, ok := p.variables[strings.Trim(reference, "${}")]
	p.expanded += len(value)
	if !ok || p.expanded > maxExpansion {
		return reference
	}
	return value
}
