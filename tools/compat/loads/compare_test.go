package loads

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"
)

var (
	earlier = flag.String("earlier", "", "the record of the release")
	today   = flag.String("today", "", "the record of today's code")
)

// Two runs of one program differ a little, because a seed does not fix the order of goroutines. A stream fares clearly
// worse if it loses more than a fiftieth of its successes and one more, or if it waits half as long again and slack more.
const (
	lossDivisor = 50
	slack       = 250 * time.Millisecond
)

// worseThan says how o is clearly worse than before; empty if it is not.
func (o *outcome) worseThan(before *outcome) string {
	had, has := len(before.Took), len(o.Took)
	switch {
	case o.Overloads:
		return ""
	case has < had-had/lossDivisor-1, has == 0 && had > 0:
		return fmt.Sprintf("%d of %d calls succeed, and %d did: %s", has, o.Calls, had, o.Failure)
	case had == 0:
		return ""
	}
	// Equally many calls of each are compared, so that one which now succeeds late does not count as a longer wait.
	rank := (min(had, has) - 1) * 9 / 10
	took, takes := slices.Sorted(slices.Values(before.Took))[rank], slices.Sorted(slices.Values(o.Took))[rank]
	if takes > took+took/2+slack {
		return fmt.Sprintf("%d calls succeed within %v, and did within %v", rank+1, takes.Round(ms), took.Round(ms))
	}
	return ""
}

func TestCompare(t *testing.T) {
	if *earlier == "" {
		t.Skip("make compat NAME=loads runs it")
	}
	before, now := readRecord(t, *earlier), readRecord(t, *today)
	names := slices.Sorted(maps.Keys(before))
	if len(names) == 0 || !slices.Equal(names, slices.Sorted(maps.Keys(now))) {
		t.Fatalf("the records have %d and %d streams, and should have the same", len(before), len(now))
	}
	for _, name := range names {
		if how := now[name].worseThan(before[name]); how != "" {
			t.Errorf("%s: %s", name, how)
		}
	}
}

func readRecord(t *testing.T, file string) (r record) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestOnlyAClearLossIsWorse(t *testing.T) {
	succeed := func(calls int, within time.Duration) []time.Duration {
		return slices.Repeat([]time.Duration{within}, calls)
	}
	before := &outcome{Took: succeed(100, sec)}
	for name, c := range map[string]struct {
		now   outcome
		worse bool
	}{
		"a few fail":         {outcome{Took: succeed(97, sec)}, false},
		"more fail":          {outcome{Took: succeed(96, sec)}, true},
		"its own fault":      {outcome{Overloads: true}, false},
		"a little slower":    {outcome{Took: succeed(100, 1700*ms)}, false},
		"much slower":        {outcome{Took: succeed(100, 1800*ms)}, true},
		"more succeed, late": {outcome{Took: append(succeed(100, sec), succeed(100, time.Minute)...)}, false},
	} {
		if how := c.now.worseThan(before); (how != "") != c.worse {
			t.Errorf("%s: %q", name, how)
		}
	}
}
