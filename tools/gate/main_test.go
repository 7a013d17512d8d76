package main

import (
	"encoding/json"
	"strings"
	"testing"
)

// events turns lines of "action test output" into the events of one package. The test "-" is the package.
func events(lines ...string) *strings.Reader {
	var all []byte
	for _, line := range lines {
		f := strings.SplitN(line+" ", " ", 3)
		b, _ := json.Marshal(event{test{module + "/p", strings.Trim(f[1], "-")}, f[0], strings.TrimSuffix(f[2], " ")})
		all = append(append(all, b...), '\n')
	}
	return strings.NewReader(string(all))
}

func TestWatch(t *testing.T) {
	for name, c := range map[string]struct {
		events []string
		want   string
		noisy  bool
	}{
		"a long log line": {[]string{"output A     a_test.go:1: in two", "output A parts\n", "pass A", "output - PASS\nok  \tp\n", "pass -"}, "ok  \tp\n", false},
		"a print":         {[]string{"output A hello\n", "pass A"}, "--- PRINTS: p A: 1 lines, the first: hello\n", true},
		"a failure":       {[]string{"output A why\n", "output B     b_test.go:1: fine\n", "fail A", "pass B"}, "why\n", false},
		"a timeout":       {[]string{"output A panic\n", "fail -"}, "panic\n", false},
	} {
		var out, record strings.Builder
		if err := watch(events(c.events...), &out, &record); out.String() != c.want || (err != nil) != c.noisy {
			t.Errorf("%s: %q, %v", name, out.String(), err)
		}
	}
}

func TestListSkipped(t *testing.T) {
	const browser, slow = "output Browser     a_test.go:1: make browser\n", "output Slow     a_test.go:2: slow\n"
	var out, record strings.Builder
	if err := watch(events(browser, "skip Browser", "pass Slow", "pass Browser", browser, "skip Browser", slow, "skip Slow"), &out, &record); err != nil {
		t.Fatal(err)
	}
	if err := listSkipped(strings.NewReader(record.String()), &out); err != nil || out.String() != "slow\n    ./p: Slow\n" {
		t.Errorf("%q, %v", out.String(), err)
	}
}

func TestListLeft(t *testing.T) {
	var out, record strings.Builder
	if err := watch(events("pass Short", "skip Long", "skip Table/a", "pass Table/b", "skip Table/c", "pass Table"), &out, &record); err != nil {
		t.Fatal(err)
	}
	if err := listLeft(strings.NewReader(record.String()), &out); err != nil || out.String() != "Long|Table\n" {
		t.Errorf("%q, %v", out.String(), err)
	}
}
