package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// snippet is a fenced Go block: a whole file, or optional imports followed by declarations or statements.
type snippet struct {
	page string
	line int
	code string
}

// wellKnown adds dependencies to the packages that need no import, and settles ambiguous names.
var wellKnown = map[string]string{
	"clientv3":    "go.etcd.io/etcd/client/v3",
	"concurrency": "go.etcd.io/etcd/client/v3/concurrency",
	"embed":       "go.etcd.io/etcd/server/v3/embed",
	"grpc":        "google.golang.org/grpc",
	"prometheus":  "github.com/prometheus/client_golang/prometheus",
	"rand":        "math/rand/v2",
	"rpctypes":    "go.etcd.io/etcd/api/v3/v3rpc/rpctypes",
}

// predeclared are the variables that statements may use without declaring them.
const predeclared = "ctx context.Context, cli *clientv3.Client, cfg clientv3.Config, endpoints []string, rev int64, err error, t *testing.T"

var (
	packageClause  = regexp.MustCompile(`(?m)^package \w+`)
	leadingImports = regexp.MustCompile(`^(\s*import (\([^)]*\)|.*)\n)*`)
	qualifier      = regexp.MustCompile(`\b(\w+)\.[A-Z]`)
)

// compiler type-checks snippets against the packages of a module.
type compiler struct {
	root     string
	paths    map[string]string // import paths by package name
	files    *token.FileSet
	importer types.Importer
}

func newCompiler(root string) (*compiler, error) {
	c := &compiler{root: root, paths: make(map[string]string), files: token.NewFileSet()}
	c.importer = importer.ForCompiler(c.files, "gc", c.openExportData)
	packages, err := c.list("-f", "{{.Name}} {{.ImportPath}}", "std", "./...")
	if err != nil {
		return nil, err
	}
	for line := range strings.SplitSeq(packages, "\n") {
		name, path, _ := strings.Cut(line, " ")
		if !strings.Contains(path, "internal") && !strings.HasPrefix(path, "vendor/") {
			c.paths[name] = path
		}
	}
	maps.Copy(c.paths, wellKnown)
	return c, nil
}

func (c *compiler) list(args ...string) (string, error) {
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Dir = c.root
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("go list: %s", exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (c *compiler) openExportData(path string) (io.ReadCloser, error) {
	file, err := c.list("-export", "-f", "{{.Export}}", path)
	if err != nil {
		return nil, err
	}
	return os.Open(file)
}

// check returns the errors in a snippet, with their lines in the page.
func (c *compiler) check(s snippet) (problems []string) {
	wholeFile := packageClause.MatchString(s.code)
	parse := c.parseFragment
	if wholeFile {
		parse = func(s snippet) (*ast.File, error) { return c.parse(s.located()) }
	}
	file, err := parse(s)
	if err != nil {
		return []string{err.Error()}
	}
	config := types.Config{Importer: c.importer, Error: func(err error) {
		if wholeFile || !strings.Contains(err.Error(), "and not used") {
			problems = append(problems, err.Error())
		}
	}}
	config.Check("snippet", c.files, []*ast.File{file}, nil) // Errors are collected above.
	return problems
}

func (s snippet) located() string { return fmt.Sprintf("\n//line %s:%d\n%s", s.page, s.line, s.code) }

// parseFragment completes a snippet to a file. It is tried as statements first, then as declarations.
func (c *compiler) parseFragment(s snippet) (*ast.File, error) {
	imports, body := s, s
	imports.code = leadingImports.FindString(s.code)
	body.code = s.code[len(imports.code):]
	body.line += strings.Count(imports.code, "\n")
	header := "package snippet\n" + c.missingImports(imports.code, predeclared+"\n"+body.code) + imports.located()
	file, asStatements := c.parse(header + "func _(" + predeclared + ") error {{" + body.located() + "}; return nil }")
	if asStatements == nil {
		return file, nil
	}
	file, asDeclarations := c.parse(header + body.located())
	if asDeclarations != nil {
		return nil, fmt.Errorf("%w (as declarations: %w)", asStatements, asDeclarations)
	}
	return file, nil
}

func (c *compiler) parse(code string) (*ast.File, error) {
	return parser.ParseFile(c.files, "snippet.go", code, parser.SkipObjectResolution)
}

func (c *compiler) missingImports(present, code string) (added string) {
	for _, match := range qualifier.FindAllStringSubmatch(code, -1) {
		path, known := c.paths[match[1]]
		if known && !strings.Contains(present+added, `"`+path+`"`) {
			added += fmt.Sprintf("import %q\n", path)
		}
	}
	return added
}
