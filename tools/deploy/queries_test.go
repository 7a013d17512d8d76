package deploy

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestNoQueryIsEmptyBecauseOneTermIs: in PromQL, a + b and a > b have no value if either side has no series. So neither side may
// need a series that can be missing while the other side has a value.
func TestNoQueryIsEmptyBecauseOneTermIs(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	optional := make(conditions)
	for _, m := range regexp.MustCompile("(?m)^\\| `(ringcore_\\w+).*(Only while[^.|]*)").FindAllStringSubmatch(string(page), -1) {
		optional[m[1]] = m[2]
	}
	for query, fragile := range map[string]bool{
		`sum(ringcore_deferred_waiting{kind="task"}) + sum(ringcore_tasks_running)`:    true,
		`up and abs(ringcore_members - on (job) group_left () ringcore_workers) > 1`:   true,
		`sum by (job) (ringcore_members) > sum by (job) (ringcore_members offset 2m)`:  true,
		`(sum(ringcore_workers) or vector(0)) + sum(ringcore_members)`:                 false,
		`ringcore_members unless ringcore_members <= ringcore_members offset 2m`:       false,
		`rate(ringcore_deferred_try_seconds_sum[1m]) / ringcore_deferred_waiting > 1 `: false,
	} {
		if found := optional.fragileTerms(query); len(found) > 0 != fragile {
			t.Errorf("the check finds %q in %s", found, query)
		}
	}
	queries := shippedQueries(t)
	if len(queries) < 100 {
		t.Errorf("there are only %d queries", len(queries))
	}
	for query, file := range queries {
		for _, term := range optional.fragileTerms(query) {
			t.Errorf("%s: this is empty while %s has no series: use or, or unless\n%s", file, term, query)
		}
	}
}

// shippedQueries returns the file of each query in deploy, and in the listings of the manual.
func shippedQueries(t *testing.T) map[string]string {
	found := make(map[string]string)
	var collect func(file, key string, value any)
	collect = func(file, key string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, member := range value {
				collect(file, key, member)
			}
		case []any:
			for _, element := range value {
				collect(file, key, element)
			}
		case string:
			if key == "expr" || key == "query" {
				found[value] = file
			}
		}
	}
	for _, pattern := range []string{"*.yaml", "*.json"} {
		files, _ := filepath.Glob("../../deploy/" + pattern) // the pattern is well-formed
		for _, file := range files {
			for document := range strings.SplitSeq(read(t, filepath.Base(file)), "\n---\n") {
				var value any
				if err := yaml.Unmarshal([]byte(document), &value); err != nil {
					t.Fatal(file, err)
				}
				collect(file, "", value)
			}
		}
	}
	listing := regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```|`([^`\n]+)`")
	manual := os.DirFS("../../docs")
	err := fs.WalkDir(manual, ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(file) != ".md" {
			return err
		}
		page, err := fs.ReadFile(manual, file)
		for _, m := range listing.FindAllStringSubmatch(string(page), -1) {
			if code := m[1] + m[2]; strings.Contains(code, "ringcore_") {
				found[code] = file
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// conditions says of some metrics when they have series. All others always have some.
type conditions map[string]string

var (
	// labelsAndRanges is what a query has besides its terms and operators.
	labelsAndRanges = regexp.MustCompile(`"[^"]*"|\{[^}]*\}|\[[^]]*\]|\b(by|without|on|ignoring|group_left|group_right) *\([^)]*\)`)
	selector        = regexp.MustCompile(`\b(ringcore_\w+?)(?:_bucket|_sum|_count)?\b *(offset \w+)?`)
	// The operators, from the one that binds least.
	operators = []*regexp.Regexp{
		regexp.MustCompile(`,`), regexp.MustCompile(`\bor\b`), regexp.MustCompile(`\b(and|unless)\b`),
		regexp.MustCompile(`[<>=!]=|[<>]`), regexp.MustCompile(`[-+]`), regexp.MustCompile(`[*/%]`),
	}
)

// fragileTerms returns the terms whose absence would hide the other side of a sum or a comparison.
func (c conditions) fragileTerms(query string) (terms []string) {
	query = labelsAndRanges.ReplaceAllString(query, " ")
	left, operator, right := splitAtOperator(query)
	switch operator {
	case "":
		if inner, ok := parenthesized(query); ok {
			return c.fragileTerms(inner)
		}
		return nil
	case "unless": // an empty right side removes nothing
		return c.fragileTerms(left)
	case ",", "or", "and":
	default:
		terms = slices.Concat(c.missable(left, right), c.missable(right, left))
	}
	return slices.Concat(terms, c.fragileTerms(left), c.fragileTerms(right))
}

// missable returns the series of side that may be missing while all those of other are there.
func (c conditions) missable(side, other string) (terms []string) {
	others := selector.FindAllStringSubmatch(other, -1)
	if len(others) == 0 || strings.Contains(side, "or vector(") {
		return nil
	}
	condition := func(m []string) string { return c[m[1]] + m[2] } // no series has a past before its first scrape
	for _, m := range selector.FindAllStringSubmatch(side, -1) {
		shared := slices.ContainsFunc(others, func(o []string) bool { return condition(o) == condition(m) })
		if condition(m) != "" && !shared {
			terms = append(terms, m[0])
		}
	}
	return terms
}

// splitAtOperator cuts a query at the operator that is applied last; operator is empty if there is none outside parentheses.
func splitAtOperator(query string) (left, operator, right string) {
	for _, pattern := range operators {
		for _, at := range slices.Backward(pattern.FindAllStringIndex(query, -1)) {
			left = query[:at[0]]
			if strings.Count(left, "(") == strings.Count(left, ")") {
				return left, query[at[0]:at[1]], query[at[1]:]
			}
		}
	}
	return "", "", ""
}

func parenthesized(query string) (inner string, ok bool) {
	first, last := strings.Index(query, "("), strings.LastIndex(query, ")")
	if first < 0 || last < first {
		return "", false
	}
	return query[first+1 : last], true
}
