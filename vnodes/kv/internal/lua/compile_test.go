package lua

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// The compiler searches all constants of a function for each one that it meets.
func TestCompileKeepsConstantsFew(t *testing.T) {
	testenv.Long(t)
	var items strings.Builder
	for i := range 10000 {
		fmt.Fprintf(&items, "%d, 's%d',", i, i)
	}
	c, err := Compile("return #{" + items.String() + "}")
	if err != nil {
		t.Fatal(err)
	}
	if n := len(c.proto.Constants); n > 2*maxConstants {
		t.Errorf("the function has %d constants", n)
	}
}

// What would take the parser or the compiler more than linear time or memory is rejected before they see it.
func TestCompileRejectsWhatIsCostly(t *testing.T) {
	testenv.Long(t)
	const levels, slow = "too many syntax levels", "too long to compile"
	repeat := strings.Repeat
	var methods strings.Builder
	for i := range 10000 {
		fmt.Fprintf(&methods, "x:m%d()", i)
	}
	for _, c := range []struct{ source, want string }{
		{"return " + repeat("(", 250000), levels},
		{repeat("do ", 80000), levels},
		{"return " + repeat("- ", 120000) + "1", levels},
		{"return " + repeat("a..", 80000) + "1", levels},
		{"return " + repeat("a+", 5000) + "1", levels},
		{"return a" + repeat(".a", 5000), levels},
		{"if a then " + repeat("elseif a then ", 5000) + "end", levels},
		{repeat("x = function() end ", 2000), "more than 1000 functions"},
		{methods.String(), slow},
		{repeat("local "+repeat("a,", 150)+"a return function() ", 90) + repeat("x()", 5000) + repeat(" end", 90), slow},
	} {
		if _, err := Compile(c.source); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.30s: %v, want %s", c.source, err, c.want)
		}
	}
}
