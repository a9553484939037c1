// Command exposed is for the CI step api, and says which lines of "apidiff -m" concern some packages. It prints a regular
// expression for each package, and for each type of the module that their exported names lead to. apidiff itself compares
// a type from another package only by its name.
//
// Run it at the top of the module, with the module's path and the directories of the packages as arguments.
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
)

func main() {
	w := walker{module: os.Args[1], seen: map[*types.TypeName]bool{}}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", openExportData)
	for _, dir := range os.Args[2:] {
		pkg, err := packages.Import(w.module + "/" + dir)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("^- (\\./%s\\.|package %s:)\n", dir, pkg.Path())
		for _, name := range pkg.Scope().Names() {
			w.visitExported(pkg.Scope().Lookup(name))
		}
	}
}

func openExportData(path string) (io.ReadCloser, error) {
	list := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path)
	list.Stderr = os.Stderr
	file, err := list.Output()
	if err != nil {
		return nil, err
	}
	return os.Open(strings.TrimSpace(string(file)))
}

// walker prints each exported type of the module when it first reaches it.
type walker struct {
	module string
	seen   map[*types.TypeName]bool
}

func (w walker) visitExported(object types.Object) {
	if object.Exported() {
		w.visit(object.Type())
	}
}

func (w walker) visit(t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		w.visitNamed(t)
	case *types.Map:
		w.visit(t.Key())
		w.visit(t.Elem())
	case interface{ Elem() types.Type }: // Pointers, slices, arrays and channels have this method.
		w.visit(t.Elem())
	case *types.Signature:
		w.visit(t.Params())
		w.visit(t.Results())
	case *types.Tuple:
		for variable := range t.Variables() {
			w.visit(variable.Type())
		}
	case *types.Struct:
		for field := range t.Fields() {
			w.visitExported(field)
		}
	case *types.Interface:
		for method := range t.Methods() {
			w.visitExported(method)
		}
	}
}

func (w walker) visitNamed(t *types.Named) {
	for argument := range t.TypeArgs().Types() {
		w.visit(argument)
	}
	name := t.Obj()
	if !name.Exported() || w.seen[name] {
		return
	}
	w.seen[name] = true
	dir, isOurs := strings.CutPrefix(name.Pkg().Path(), w.module+"/")
	if !isOurs {
		return
	}
	fmt.Printf("^- \\./%s\\.(\\(\\*)?%s\\b\n", dir, name.Name())
	w.visit(t.Underlying())
	for method := range t.Methods() {
		w.visitExported(method)
	}
}
