// Package pagestyle is for the reports of "partition run" and "partition exec", and holds the style sheet that they
// share.
package pagestyle

import (
	_ "embed"
	"html/template"
)

//go:embed style.css
var sheet string

// CSS returns the content of a page's style element.
func CSS() template.CSS { return template.CSS(sheet) }
