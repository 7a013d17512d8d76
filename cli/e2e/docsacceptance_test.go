package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"
)

// The acceptance map names a test for each riak_test case and pitfall. TestDocTestNames checks that it exists.
func TestDocAcceptance(t *testing.T) {
	text := docPages(t)[filepath.Join("docs", "maintainers", "acceptance.md")]
	named := regexp.MustCompile("`Test\\w+`")
	var rows []string
	for _, n := range []int{1, 2, 3, 4, 5, 6, 7, 8, 10, 15, 16, 17, 18, 21, 22, 24, 25, 28, 29, 30, 31, 32, 33, 34} {
		rows = append(rows, fmt.Sprintf("AT%d", n))
	}
	for n := range 8 {
		rows = append(rows, fmt.Sprintf("T%d", n+1))
	}
	for _, row := range rows {
		line := regexp.MustCompile("(?m)^\\| " + row + " .*").FindString(text)
		if !named.MatchString(line) {
			t.Errorf("%s has no test: %q", row, line)
		}
	}
}
