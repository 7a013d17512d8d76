// Command machinery refuses new exported names in the packages that can be imported, but that doc.go does not call
// public. Such a name can never be taken back. make lint runs it in the module's root.
//
// testdata/machinery/released.txt lists the names that releases have exported, with the fields and methods of types.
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
	"ringcoretest", "typed", "vnodes", "vnodes/kv", "vnodes/vnodetest", "workflow",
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

// exported returns p's names as "folder.Name" and "folder.Type.Member".
func exported(p *types.Package) (names []string) {
	for _, name := range p.Scope().Names() {
		object := p.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		full := strings.TrimPrefix(p.Path(), module) + "." + name
		names = append(names, full)
		if _, isType := object.(*types.TypeName); !isType {
			continue
		}
		for _, member := range members(object.Type()) {
			if member.Exported() && strings.HasPrefix(packagePath(member), module) {
				names = append(names, full+"."+member.Name())
			}
		}
	}
	return names
}

func packagePath(object types.Object) string {
	if object.Pkg() == nil { // the method of error
		return ""
	}
	return object.Pkg().Path()
}

// members returns the fields and methods of t, also if t is an alias of an internal type.
func members(t types.Type) (all []types.Object) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			all = append(all, field)
		}
	}
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		all = append(all, method.Obj())
	}
	return all
}

// missingFrom returns the names that a list lacks. A line of the list is a name, followed by its members.
func missingFrom(list string, names []string) []string {
	listed := make(map[string]bool)
	for line := range strings.Lines(list) {
		name, members, _ := strings.Cut(strings.TrimSpace(line), " ")
		listed[name] = true
		for member := range strings.FieldsSeq(members) {
			listed[name+"."+member] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return listed[name] })
}
