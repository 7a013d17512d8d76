package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// counted returns the unit "put" of a program that does 100 of them, each with so many instructions in a function of
// the module. At rest, the function takes 5,000 in a window.
func counted(t *testing.T, each int) []unit {
	t.Helper()
	dir := t.TempDir()
	for mark, n := range []int{1000, 6000, 9000, 14_000 + 100*each} {
		text := fmt.Sprintf("events: Ir\nfl=???\nfn=%[1]s/typed.Do[go.shape.struct { N int }]\n0 %[2]d\n"+
			"fn=%[1]s/internal/testkit/sim.Read\n0 %[2]d\nfn=runtime.mallocgc\n0 %[2]d\nsummary: 7\n", module, n)
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(mark)), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	all, err := readUnits("==1== warning\nmeasured put 0 0 1\nmeasured put 100 2 3\nPASS\n", dir)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestUnitLeavesOutRestAndOthersFunctions(t *testing.T) {
	if u := counted(t, 1000)[0]; u.own != 1000 || u.total != 3000 || len(u.functions) != 1 {
		t.Errorf("got %+v", u)
	}
}

func TestOnePercentOverTheBaselineFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "baseline")
	written := formatBaseline(mean([][]unit{counted(t, 900), counted(t, 1100)}))
	if err := os.WriteFile(path, written, 0o600); err != nil {
		t.Fatal(err)
	}
	before, err := readBaseline(path)
	if err != nil {
		t.Fatal(err)
	}
	var report strings.Builder
	if err := compare(&report, before, counted(t, 1009)); err != nil {
		t.Errorf("0.9 %% more: %v", err)
	}
	err = compare(&report, before, counted(t, 1011))
	if !errors.Is(err, errOver) || !strings.Contains(report.String(), "+11  typed.Do\n") {
		t.Errorf("1.1 %% more: %v\n%s", err, &report)
	}
}
