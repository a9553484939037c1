// Package pagestyle holds the style sheet that the reports of "partition run" and "partition exec" share.
package pagestyle

import (
	_ "embed"
	"html/template"
)

//go:embed style.css
var sheet string

// CSS returns the content of a page's style element.
func CSS() template.CSS { return template.CSS(sheet) }
