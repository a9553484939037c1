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
	toSpaces  = strings.NewReplacer("\\\n", " ", "\n", " ", "\u00a0", " ")
	unescaper = strings.NewReplacer("\\\n", "", `\"`, `"`, `\\`, `\`, `\ `, " ")
)

var errOpenQuote = errors.New("a quote is not closed")

func parseEnvironment(text string) (Config, error) {
	p := newProcess()
	if err := p.addVariables(text); err != nil {
		return Config{}, err
	}
	if err := p.addFlagVariables(); err != nil {
		return Config{}, err
	}
	return p.config()
}

// addVariables reads a file as systemd's EnvironmentFile or a shell would, so a value can refer to earlier variables.
// Its errors do not quote the file, which may contain passwords.
func (p *process) addVariables(text string) error {
	parser := environmentParser{process: p, rest: text}
	for parser.rest != "" {
		parser.rest = strings.TrimLeft(parser.rest, " \t\n")
		before := text[:len(text)-len(parser.rest)]
		if err := parser.statement(); err != nil {
			return fmt.Errorf("line %d: %w", strings.Count(before, "\n")+1, err)
		}
	}
	return nil
}

type environmentParser struct {
	*process
	rest string // The text that has not been read.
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
			return "", errOpenQuote
		}
		p.rest = p.rest[len(part):]
		if strings.TrimSpace(part) == "" && strings.HasPrefix(p.rest, "#") {
			break
		}
		value.WriteString(p.interpret(part))
		if p.expanded > maxExpansion {
			return "", errExpansion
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
	if part[0] == '\'' {
		return unquote(part)
	}
	return reference.ReplaceAllStringFunc(unquote(part), p.expand)
}

// unquote returns the text for which a match of valuePart stands.
func unquote(part string) string {
	switch part[0] {
	case '\'':
		return part[1 : len(part)-1]
	case '"':
		part = part[1 : len(part)-1]
	}
	return unescaper.Replace(part)
}

// splitWords splits a command line at white space outside quotes, and removes the quotes.
func splitWords(text string) (words []string, err error) {
	var parts []string
	for text = toSpaces.Replace(text + "\n\n"); text != ""; {
		part := valuePart.FindString(text)
		switch text = text[len(part):]; {
		case part == "":
			return nil, errOpenQuote
		case strings.TrimSpace(part) != "":
			parts = append(parts, unquote(part))
		case parts != nil:
			words, parts = append(words, strings.Join(parts, "")), nil
		}
	}
	return words, nil
}
