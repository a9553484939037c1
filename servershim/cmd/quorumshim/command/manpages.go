//go:build manpages

package command

// The build tag keeps this file out of the package's API, and the Markdown converter out of the program.

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
)

// WriteManPages writes a man page for each command into dir.
func WriteManPages(dir string) error {
	root := newCommand()
	root.DisableAutoGenTag = true
	root.InitDefaultVersionFlag()
	for _, cmd := range append([]*cobra.Command{root}, root.Commands()...) {
		cmd.Long = toMarkdown(cmd.Long)
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			_, usage := pflag.UnquoteUsage(flag)
			flag.Usage = toMarkdown(usage)
		})
	}
	return doc.GenManTree(root, &doc.GenManHeader{Source: "quorumwise", Manual: "User Commands"}, dir)
}

// toMarkdown keeps the tables and punctuation of a help text, which cobra reads as Markdown.
func toMarkdown(help string) string {
	escape := strings.NewReplacer("_", `\_`, "*", `\*`, "<", `\<`, "[", `\[`)
	var markdown strings.Builder
	for line := range strings.Lines(help) {
		if strings.HasPrefix(line, "  ") {
			markdown.WriteString("    " + line)
		} else {
			markdown.WriteString(escape.Replace(line))
		}
	}
	return markdown.String()
}
