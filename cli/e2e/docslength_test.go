package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The limits of the manual, in words as wc -w counts them.
const (
	maxPageWords   = 2500
	maxListWords   = 6000
	maxManualWords = 117_000
)

// listPages are lists in which a reader looks up one entry, as are the pages of docs/reference.
var listPages = []string{
	"docs/design.md",
	"docs/guarantees.md",
	"docs/maintainers/benchmarks.md",
	"docs/maintainers/compatibility.md",
	"docs/maintainers/formats.md",
	"docs/operate/playbooks.md",
}

func wordLimit(page string) int {
	if isBelow("reference", page) || slices.Contains(listPages, page) {
		return maxListWords
	}
	return maxPageWords
}

// The manual, which is README.md and the folder docs, stays short enough to be read.
func TestDocLength(t *testing.T) {
	total := 0
	for path, text := range docPages(t) {
		page := filepath.ToSlash(path)
		if page != "README.md" && !strings.HasPrefix(page, "docs/") {
			continue
		}
		words := len(strings.Fields(text))
		total += words
		if limit := wordLimit(page); words > limit {
			t.Errorf("%s has %d words, and the limit is %d: split it by task", page, words, limit)
		}
	}
	if total > maxManualWords {
		t.Errorf("the manual has %d words, and the limit is %d: cut what another page, godoc or an error already says", total, maxManualWords)
	}
}
