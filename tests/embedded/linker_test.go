package embedded

import (
	"bytes"
	"os"
	"reflect"
	"runtime"
	"testing"

	"github.com/ringcore/ringcore"
)

type canary struct{}

//go:noinline
func (canary) Called() {}

func (canary) NeverCalled() {}

// If any code that a program can reach looks methods up by reflection, as text/template does, the linker keeps all
// exported methods, also those of the program's other libraries. That costs a web application about 8 MB.
func TestLinkerDropsUnusedMethods(t *testing.T) {
	canary{}.Called()
	// The other tests of this package reach nodes, clients, workflows and the adapters.
	runtime.KeepAlive([]any{(*ringcore.Node).Admin, (*ringcore.Node).Shutdown})

	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	linked := func(method string) bool {
		return bytes.Contains(program, []byte(reflect.TypeOf(canary{}).String()+"."+method))
	}
	if !linked("Called") {
		t.Fatal("the program does not name its functions as this test expects")
	}
	if linked("NeverCalled") {
		t.Error("the linker keeps unused methods. Find the cause with:\n" +
			"go test -c -o /dev/null -ldflags=-dumpdep ./tests/embedded 2>&1 | grep -m 5 ReflectMethod")
	}
}
