package tally

import (
	"errors"
	"fmt"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestLabelsAreBoundedAndValid(t *testing.T) {
	var b Board
	for i := range 2 * maxSeries {
		name := fmt.Sprint("\xff\n", i)
		b.Method("s", "task", []byte(name))
		b.CountRun(Outcome{"s", name, name})
		b.Cause(Cause{"s", name, name, name})
	}
	r := b.Report()
	if want := maxSeries + 1; len(r.Methods) != want || len(r.Stuck) != want || len(b.Runs()) != want {
		t.Errorf("%d methods, %d causes and %d outcomes", len(r.Methods), len(r.Stuck), len(b.Runs()))
	}
	for _, m := range r.Methods {
		if !utf8.ValidString(m.Name) {
			t.Errorf("a method is called %q", m.Name)
		}
	}
	if m := b.Method("another service", "task", []byte("own")); m.id.Name != "own" {
		t.Errorf("another service's first method is called %q", m.id.Name)
	}
}

func TestTryAllocatesNothing(t *testing.T) {
	var b Board
	name := []byte("a-name-that-is-too-long-for-a-buffer-on-the-stack")
	if n := testing.AllocsPerRun(100, func() { b.Method("s", "task", name).CountTry(OK, time.Now(), nil) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestWhenAMethodKeepsFailing(t *testing.T) {
	// A character is ten seconds: x ends with a failure, o with a success, and . with no try.
	for tries, want := range map[string]bool{
		"xxxxxx":                     false,
		"xxxxxxx":                    true,
		"x......x":                   false,
		"xoxoxoxoxoxox":              false,
		"xxxoxxxoxxxo":               true,
		"xxxxxxxo..":                 false,
		"xxxxxxx..........":          true,
		"xxxxxxx...................": false,
	} {
		bubble.Run(t, func(t *testing.T) {
			var m Method
			for _, try := range tries {
				time.Sleep(10 * time.Second)
				if result, ends := map[rune]Result{'x': Failed, 'o': OK}[try]; ends {
					m.CountTry(result, time.Now(), errors.New("down"))
				}
			}
			if got := m.report(time.Now()).Failing > 0; got != want {
				t.Errorf("%s: failing is %v", tries, got)
			}
		})
	}
}
