package main

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// go doc shows neither the fields nor the methods of an alias. So the comment of a public alias links to the definition
// if that has any. The comment also names all its members if the definition is internal or lies behind another alias, and
// in the root package, where a newcomer begins.
func TestAliasesLeadToTheirMembers(t *testing.T) {
	s := sources{t: t, packages: make(map[string]map[string]*declaration)}
	checked := 0
	for _, dir := range append([]string{"."}, public...) {
		for _, d := range s.typesOf(dir) {
			if target := s.targetOf(d); target != nil {
				s.checkAlias(d, target)
				checked++
			}
		}
	}
	if checked < 50 {
		t.Errorf("only %d aliases were found", checked)
	}
}

func (s sources) checkAlias(alias, target *declaration) {
	definition := target
	for s.targetOf(definition) != nil {
		definition = s.targetOf(definition)
	}
	hidden := definition != target || slices.Contains(strings.Split(definition.dir, "/"), "internal")
	link := definition.linkFrom(alias)
	if (hidden || len(definition.members()) > 0) && !strings.Contains(alias.Doc, link) {
		s.t.Errorf("%s: the comment of %s lacks the link %s", alias.dir, alias.Name, link)
	}
	if !hidden && alias.dir != "." {
		return
	}
	words := regexp.MustCompile(`\w+`).FindAllString(alias.Doc, -1)
	for _, member := range definition.members() {
		if !slices.Contains(words, member) {
			s.t.Errorf("%s: the comment of %s does not name %s", alias.dir, alias.Name, member)
		}
	}
}

// declaration is an exported type of this module.
type declaration struct {
	*doc.Type
	dir     string
	imports []string // of its package
}

func (d *declaration) spec() *ast.TypeSpec { return d.Decl.Specs[0].(*ast.TypeSpec) }

// linkFrom returns the link to d that works in the comment of other.
func (d *declaration) linkFrom(other *declaration) string {
	switch {
	case d.dir == other.dir:
		return "[" + d.Name + "]"
	case slices.Contains(other.imports, module+d.dir):
		return "[" + path.Base(d.dir) + "." + d.Name + "]"
	}
	return "[" + path.Join(module, d.dir) + "." + d.Name + "]"
}

func (d *declaration) members() (names []string) {
	for _, method := range d.Methods {
		names = append(names, method.Name)
	}
	ast.Inspect(d.spec().Type, func(n ast.Node) bool {
		field, isField := n.(*ast.Field)
		if isField {
			for _, name := range field.Names {
				names = append(names, name.Name)
			}
		}
		return !isField
	})
	return names
}

// sources parses each package once.
type sources struct {
	t        *testing.T
	packages map[string]map[string]*declaration // by folder and name
}

// targetOf returns the type of this module that d is an alias of; nil if there is none.
func (s sources) targetOf(d *declaration) *declaration {
	if !d.spec().Assign.IsValid() {
		return nil
	}
	switch target := d.spec().Type.(type) {
	case *ast.Ident:
		return s.typesOf(d.dir)[target.Name]
	case *ast.SelectorExpr:
		for _, imported := range d.imports {
			dir, ours := strings.CutPrefix(imported+"/", module)
			if ours && path.Base(imported) == target.X.(*ast.Ident).Name {
				return s.typesOf(path.Clean(dir))[target.Sel.Name]
			}
		}
	}
	return nil
}

func (s sources) typesOf(dir string) map[string]*declaration {
	if s.packages[dir] == nil {
		s.packages[dir] = make(map[string]*declaration)
		p := s.parse(dir)
		for _, declared := range p.Types {
			s.packages[dir][declared.Name] = &declaration{Type: declared, dir: dir, imports: p.Imports}
		}
	}
	return s.packages[dir]
}

func (s sources) parse(dir string) *doc.Package {
	names, _ := filepath.Glob(filepath.Join("..", "..", dir, "*.go"))
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, name, nil, parser.ParseComments)
		if err != nil {
			s.t.Fatal(err)
		}
		files = append(files, file)
	}
	p, err := doc.NewFromFiles(positions, files, module+dir)
	if err != nil {
		s.t.Fatal(err)
	}
	return p
}
