package record

import (
	"strings"
	"testing"
)

func TestDeriveStepIsDerive(t *testing.T) {
	for index, name := range []string{"", "charge", "two words", "ü\n", strings.Repeat("long", 100)} {
		for _, undoing := range []bool{false, true} {
			if got, want := DeriveStep("seed", 999*index, name, undoing), Derive("seed", 999*index, name, undoing); got != want {
				t.Errorf("%q: got %s, want %s", name, got, want)
			}
		}
	}
}
