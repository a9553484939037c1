package etcdconfig

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// The grammar is that of one simple command. Whatever else a shell can do is refused, not guessed.
const (
	shellVariable = `\$\w+|\$\{\w+\}`
	// Only a running shell knows the output of a command, or the result of ${NAME:-default}.
	shellComputed = `\$\([^()]*\)|` + "`[^`]*`" + `|\$\{\w+[^\w}][^}]*\}`
	shellPart     = `'[^']*'|"(?:[^"\\]|\\.)*"|\\.|` + shellVariable + `|` + shellComputed + `|\$|[^\s'"\\$;&|<>()` + "`]+"
)

var (
	blankLines = regexp.MustCompile(`^(?:\s|#.*)*`)
	// Redirections separate words as spaces do, and change no setting.
	shellGap = regexp.MustCompile(`^(?:[ \t]|\\\n|(?:\d*(?:>>?&?|<)|&>>?)[ \t]*[^\s;&|<>()]+)*`)

	nextPart       = regexp.MustCompile(`(?s)^(?:` + shellPart + `)`)
	isVariable     = regexp.MustCompile(`^(?:` + shellVariable + `)$`).MatchString
	isComputed     = regexp.MustCompile(`^(?:` + shellComputed + `)`).MatchString
	inDoubleQuotes = regexp.MustCompile(`\\[$"\\\n` + "`]|" + shellVariable)
)

var (
	errNotSimple    = errors.New("its script is not one simple command")
	errComputedWord = errors.New("its script computes an argument, which could be any flag unless it is written as --flag=VALUE")
)

// shellWord holds the parts of one word as they are written, with their quotes.
type shellWord []string

// evaluate applies the assignments at the start of a script and returns the command after them.
func (p *process) evaluate(script string) (command []string, err error) {
	words, err := splitScript(script)
	if err != nil {
		return nil, err
	}
	start := slices.IndexFunc(words, func(word shellWord) bool { return !assignmentWord.MatchString(word[0]) })
	if start < 0 {
		return nil, errNotEtcd
	}
	// A shell expands the arguments before the assignments take effect.
	for _, word := range words[start:] {
		command = append(command, p.fields(word)...)
	}
	if slices.ContainsFunc(command, isComputed) {
		return nil, errComputedWord
	}
	for _, word := range words[:start] {
		var assignment strings.Builder
		for _, part := range word {
			assignment.WriteString(p.expandPart(part))
		}
		p.assign(assignment.String())
	}
	return command, nil
}

// splitScript returns the words of a script that has one command, besides comments.
func splitScript(script string) (words []shellWord, err error) {
	rest := script[len(blankLines.FindString(script)):]
	for {
		rest = rest[len(shellGap.FindString(rest)):]
		if rest == "" || rest[0] == '\n' || rest[0] == '#' {
			break
		}
		var word shellWord
		for part := nextPart.FindString(rest); part != ""; part = nextPart.FindString(rest) {
			word, rest = append(word, part), rest[len(part):]
		}
		if word == nil {
			return nil, errNotSimple
		}
		words = append(words, word)
	}
	if blankLines.FindString(rest) != rest {
		return nil, errNotSimple
	}
	return words, nil
}

// fields expands a word. White space in a variable outside quotes divides it into several.
func (p *process) fields(word shellWord) []string {
	// No argument of a process can contain this byte.
	const separator = "\x00"
	var text strings.Builder
	for _, part := range word {
		value := p.expandPart(part)
		if isVariable(part) {
			value = strings.NewReplacer(" ", separator, "\t", separator, "\n", separator).Replace(value)
		}
		text.WriteString(value)
	}
	fields := slices.DeleteFunc(strings.Split(text.String(), separator), func(field string) bool { return field == "" })
	if len(fields) == 0 && slices.ContainsFunc(word, isQuoted) {
		return []string{""}
	}
	return fields
}

func isQuoted(part string) bool { return part[0] == '"' || part[0] == '\'' }

// expandPart leaves what the shell computes as it is, so that a later error names it.
func (p *process) expandPart(part string) string {
	switch {
	case part[0] == '\'':
		return part[1 : len(part)-1]
	case part[0] == '"':
		return inDoubleQuotes.ReplaceAllStringFunc(part[1:len(part)-1], p.expandPart)
	case part[0] == '\\':
		return strings.TrimPrefix(part[1:], "\n")
	case isVariable(part):
		return p.expand(part)
	default:
		return part
	}
}
