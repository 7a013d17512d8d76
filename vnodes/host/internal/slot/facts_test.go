package slot

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// keepers has the names through which a fact of admission can be read, each with the functions that set or derive
// that fact. Those decide on no request.
var keepers = map[string][]string{
	"Phase":   {"gateLocked", "SetGate", "Change", "refreshGate", "withoutFile", "TakesCopy"},
	"rebuilt": nil,
	"voters":  {"gateLocked"},

	"Role":   {"HoldWhileDemoting"},
	"RoleOf": nil,
	"role":   nil,

	"Policy":       {"HoldWhileDemoting", "Open", "RetryWhenPlaced", "followModes"},
	"Splitting":    nil,
	"converted":    {"ConvertedTo", "SetConverted"},
	"ConvertedTo":  nil,
	"conversion":   nil,
	"conversionOf": nil,

	"released": {"HoldSpanning", "HoldEnds"},
	"HoldEnds": nil,
	"stopping": {"LastCommands"},
	"facts":    nil,
}

func TestOnlyAdmissionReadsFacts(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil || !slices.Contains(names, "facts.go") {
		t.Fatalf("the package's files are %q: %v", names, err)
	}
	files := token.NewFileSet()
	for _, name := range names {
		if name == "facts.go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			for _, fact := range factsReadBy(decl) {
				t.Errorf("%v reads %s: give admission.Decide a rule, and ask it through facts.go", files.Position(fact.Pos()), fact.Name)
			}
		}
	}
}

// factsReadBy returns the facts that a function reads without being their keeper.
func factsReadBy(decl ast.Decl) (read []*ast.Ident) {
	fn, ok := decl.(*ast.FuncDecl)
	if !ok || fn.Body == nil {
		return nil
	}
	for node := range ast.Preorder(fn.Body) {
		selector, ok := node.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		allowed, isFact := keepers[selector.Sel.Name]
		if isFact && !slices.Contains(allowed, fn.Name.Name) {
			read = append(read, selector.Sel)
		}
	}
	return read
}
