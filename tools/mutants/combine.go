package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
)

// mutant is a source file with one patch applied.
type mutant struct{ name, source string }

// outline is a source file, split at the bodies of its functions.
type outline struct {
	head      string // up to the package's name
	functions []function
	tail      string
}

type function struct {
	before  string // all since the previous body, with this function's signature and its opening brace
	results string
	body    string // without braces
}

func parse(source string) (outline, error) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		return outline{}, err
	}
	text := func(from, to token.Pos) string { return source[from-file.FileStart : to-file.FileStart] }
	done := file.Name.End()
	o := outline{head: text(file.FileStart, done)}
	for _, decl := range file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		o.functions = append(o.functions, function{
			before:  text(done, f.Body.Lbrace+1),
			results: text(f.Type.Params.End(), f.Type.End()),
			body:    text(f.Body.Lbrace+1, f.Body.Rbrace),
		})
		done = f.Body.Rbrace
	}
	o.tail = text(done, file.FileEnd)
	return o, nil
}

func (o outline) differsOnlyInBodies(p outline) bool {
	sameBefore := func(a, b function) bool { return a.before == b.before }
	return o.head == p.head && o.tail == p.tail && slices.EqualFunc(o.functions, p.functions, sameBefore)
}

// branch returns a statement that runs f's body and returns, if the named mutant is chosen.
func (f function) branch(name string) string {
	call := fmt.Sprintf("func()%s {%s}()", f.results, f.body)
	statements := "return " + call
	if f.results == "" {
		statements = call + "; return"
	}
	return fmt.Sprintf("if mutantos.Getenv(\"RINGCORE_TEST_MUTANT\") == %q { %s };", name, statements)
}

// combine returns a source file that behaves as the original, or as the mutant that the environment names.
func combine(source string, mutants []mutant) (string, error) {
	original, err := parse(source)
	if err != nil {
		return "", err
	}
	branches := make([]string, len(original.functions))
	for _, m := range mutants {
		patched, err := parse(m.source)
		if err != nil {
			return "", fmt.Errorf("%s.patch: %w", m.name, err)
		}
		if !original.differsOnlyInBodies(patched) {
			return "", fmt.Errorf("%s.patch changes more than bodies of functions: make the same fault inside a function", m.name)
		}
		for i, f := range patched.functions {
			if f.body != original.functions[i].body {
				branches[i] += f.branch(m.name)
			}
		}
	}
	var combined strings.Builder
	combined.WriteString(original.head + `; import mutantos "os"`)
	for i, f := range original.functions {
		combined.WriteString(f.before + branches[i] + f.body)
	}
	return combined.String() + original.tail, nil
}
