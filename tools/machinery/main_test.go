package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

func TestNewNamesAreFoundButTypesMayGrow(t *testing.T) {
	const source = `package wire
		type Old = inner
		type inner struct{ Kept, Field, hidden int }
		func (*inner) Method() {}
		type New struct{}
		func Function() {}`
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	p, err := new(types.Config).Check(module+"wire", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	got := missingFrom("wire.Old\r\n", exported(p))
	want := []string{"wire.Function", "wire.New"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNewPackageIsMachineryUnlessInternal(t *testing.T) {
	for dir, want := range map[string]bool{"typed/extra": true, "metadata": true, "typed": false, "vnodes/internal/extra": false} {
		if got := isMachinery(module + dir); got != want {
			t.Errorf("%s: got %v, want %v", dir, got, want)
		}
	}
}
