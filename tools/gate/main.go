// Command gate reads the output of go test -json for .ci/run.
//
//	gate watch RECORD     prints failures and one line for each package, and appends each test's result to RECORD
//	gate skipped RECORD   lists the tests that were skipped, by reason
//	gate left RECORD      prints the names of the tests that were skipped, wholly or in part, joined by |
//
// watch fails if a test that passed has printed anything except through its testing.T.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/ringcore/ringcore"

type test struct{ Package, Test string }

func (t test) String() string {
	return strings.TrimSpace(strings.TrimPrefix(strings.TrimPrefix(t.Package, module), "/") + " " + t.Test)
}

// event is a line of go test -json. In a record, the Output of a skip is its reason.
type event struct {
	test
	Action, Output string
}

var (
	// framework matches what package testing and the go command print. The lines of t.Log are indented.
	framework = regexp.MustCompile(`^(    |=== |--- |PASS$|ok  |\?   |testing: warning: no tests to run$)`)
	logged    = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: ?(.*)$`)
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 || !slices.Contains([]string{"watch", "skipped", "left"}, args[0]) {
		return errors.New("usage: gate watch|skipped|left RECORD")
	}
	record, err := os.OpenFile(args[1], os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	switch args[0] {
	case "watch":
		err = watch(os.Stdin, os.Stdout, record)
	case "skipped":
		err = listSkipped(record, os.Stdout)
	case "left":
		err = listLeft(record, os.Stdout)
	}
	return errors.Join(err, record.Close())
}

// watch copies lines that are not events, so that it can read the output of a script that runs go test.
func watch(in io.Reader, out, record io.Writer) error {
	output := map[test][]byte{} // of the tests and packages that are running
	noisy := 0
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil || e.Action == "" {
			fmt.Fprintln(out, lines.Text())
			continue
		}
		switch e.Action {
		case "build-output":
			fmt.Fprint(out, e.Output)
		case "output":
			output[e.test] = append(output[e.test], e.Output...)
		case "fail":
			for t, text := range output { // a panic or a timeout ends a package without a result for its tests
				if e.Test == "" && t.Package == e.Package && t.Test != "" {
					fmt.Fprintf(out, "%s", text)
					delete(output, t)
				}
			}
			fmt.Fprintf(out, "%s", output[e.test])
			delete(output, e.test)
		case "pass", "skip":
			text := string(output[e.test])
			delete(output, e.test)
			if noise := printed(text); len(noise) > 0 {
				noisy++
				fmt.Fprintf(out, "--- PRINTS: %v: %d lines, the first: %.300s\n", e.test, len(noise), noise[0])
			}
			if e.Test == "" {
				if at := strings.LastIndex(text, "ok  "); at >= 0 {
					fmt.Fprint(out, text[at:])
				}
				continue
			}
			if e.Action == "skip" {
				e.Output = skipReason(text)
			}
			if err := json.NewEncoder(record).Encode(e); err != nil {
				return err
			}
		}
	}
	if noisy > 0 {
		return fmt.Errorf("%d passing tests have printed something: use t.Log, or give the code under test a logger", noisy)
	}
	return lines.Err()
}

// printed returns the lines of a test's output that did not go through its testing.T.
func printed(text string) []string {
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return line == "" || framework.MatchString(line) })
}

// skipReason is the last message that a test has logged.
func skipReason(text string) string {
	if all := logged.FindAllStringSubmatch(text, -1); len(all) > 0 && all[len(all)-1][1] != "" {
		return all[len(all)-1][1]
	}
	return "no reason given"
}

// listSkipped leaves out a skip that a later section has made up for, as make browser does for make test.
func listSkipped(record io.Reader, out io.Writer) error {
	type skip struct {
		test   test
		reason string
	}
	open := map[skip]bool{} // false once the test has passed
	for events := json.NewDecoder(record); events.More(); {
		var e event
		if err := events.Decode(&e); err != nil {
			return fmt.Errorf("read the record: %w", err)
		}
		if _, known := open[skip{e.test, e.Output}]; e.Action == "skip" && !known {
			open[skip{e.test, e.Output}] = true
		}
		for s := range open {
			if e.Action == "pass" && s.test == e.test {
				open[s] = false
			}
		}
	}
	groups := map[string]map[string][]string{} // by reason and package
	for s, still := range open {
		if !still {
			continue
		}
		if groups[s.reason] == nil {
			groups[s.reason] = map[string][]string{}
		}
		pkg := test{Package: s.test.Package}.String()
		groups[s.reason][pkg] = append(groups[s.reason][pkg], s.test.Test)
	}
	for _, reason := range slices.Sorted(maps.Keys(groups)) {
		fmt.Fprintln(out, reason)
		for _, pkg := range slices.Sorted(maps.Keys(groups[reason])) {
			fmt.Fprintf(out, "    ./%s: %s\n", pkg, strings.Join(slices.Sorted(slices.Values(groups[reason][pkg])), " "))
		}
	}
	return nil
}

// listLeft names a test whose subtest was skipped too. It leaves out the packages, so a test that has the same name as a
// skipped one runs twice, and none is missed.
func listLeft(record io.Reader, out io.Writer) error {
	names := map[string]bool{}
	for events := json.NewDecoder(record); events.More(); {
		var e event
		if err := events.Decode(&e); err != nil {
			return fmt.Errorf("read the record: %w", err)
		}
		if e.Action == "skip" {
			name, _, _ := strings.Cut(e.Test, "/")
			names[name] = true
		}
	}
	fmt.Fprintln(out, strings.Join(slices.Sorted(maps.Keys(names)), "|"))
	return nil
}
