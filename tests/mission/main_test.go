package mission

import (
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.TuneForSimulations()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}
