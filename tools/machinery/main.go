// Command machinery refuses new exported names in the packages that can be imported, but that doc.go does not call
// public. Such a name can never be taken back. make lint runs it in the module's root.
//
// testdata/machinery/released.txt lists the names that releases have exported. Their types may gain fields and methods.
package main

import (
	"errors"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const module = "github.com/ringcore/ringcore/"

// public are the packages below the root that doc.go offers to programs.
var public = []string{
	"admin", "admin/problem", "admin/ringcoreotel", "admin/ringcoreprom", "cli", "client", "client/history", "client/load",
	"ringcoretest", "typed", "vnodes", "vnodes/kv", "vnodes/vnodetest", "worker", "workflow",
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "machinery:", err)
		os.Exit(1)
	}
}

func run() error {
	released, err := os.ReadFile("testdata/machinery/released.txt")
	if err != nil {
		return fmt.Errorf("%w: run this in the module's root", err)
	}
	packages, err := load()
	if err != nil {
		return err
	}
	var names []string
	for _, p := range packages {
		names = append(names, exported(p)...)
	}
	if len(names) == 0 {
		return errors.New("no package was found: run this in the module's root")
	}
	if added := missingFrom(string(released), names); len(added) > 0 {
		return fmt.Errorf("these exported names are new; unexport them, or move them below an internal folder:\n%s", strings.Join(added, "\n"))
	}
	fmt.Printf("machinery: %d exported names, none of them new\n", len(names))
	return nil
}

// load reads the types of the machinery from the compiler's export data.
func load() (packages []*types.Package, err error) {
	list := exec.Command("go", "list", "-export", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}} {{.Export}}{{end}}`, "./...")
	list.Stderr = os.Stderr
	lines, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list packages: %w", err)
	}
	for line := range strings.Lines(string(lines)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !isMachinery(path) {
			continue
		}
		open := func(string) (io.ReadCloser, error) { return os.Open(file) }
		p, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		if err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}

func isMachinery(path string) bool {
	dir, belowRoot := strings.CutPrefix(path, module)
	return belowRoot && !slices.Contains(public, dir) && !slices.Contains(strings.Split(dir, "/"), "internal")
}

// exported returns p's names as "folder.Name".
func exported(p *types.Package) (names []string) {
	for _, name := range p.Scope().Names() {
		if token.IsExported(name) {
			names = append(names, strings.TrimPrefix(p.Path(), module)+"."+name)
		}
	}
	return names
}

// missingFrom returns the names that a list lacks.
func missingFrom(list string, names []string) []string {
	listed := strings.Fields(list)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(listed, name) })
}
