package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDocEmbeddingQuotesItsExample(t *testing.T) {
	wantListingsFrom(t, "webapp", filepath.Join("docs", "services", "embed.md"))
}

func TestDocComingFromTemporalQuotesItsExample(t *testing.T) {
	wantListingsFrom(t, "porting", filepath.Join("docs", "learn", "coming-from-temporal.md"))
}

func TestDocLeadingQuotesItsExamples(t *testing.T) {
	wantListingsFrom(t, "scraper,ingester", filepath.Join("docs", "services", "leading.md"))
}

func TestDocWorkersQuotesItsExample(t *testing.T) {
	wantListingsFrom(t, "workers,workers/worker,workers/internal/tasks", filepath.Join("docs", "services", "workers.md"))
}

// wantListingsFrom checks that each listing of a page is a part of the examples in some folders, up to indentation and "// ...".
func wantListingsFrom(t *testing.T, folders, page string) {
	t.Helper()
	oneLine := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	var files []string
	for folder := range strings.SplitSeq(folders, ",") {
		found, _ := filepath.Glob(filepath.Join("..", "..", "examples", folder, "*.go"))
		files = append(files, found...)
	}
	var example string
	for _, file := range files {
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		example += oneLine(string(code))
	}
	listings := docBlock.FindAllStringSubmatch(docPages(t)[page], -1)
	if len(listings) == 0 {
		t.Fatal("the page has no listings")
	}
	for _, listing := range listings {
		for part := range strings.SplitSeq(listing[2], "// ...") {
			if !strings.Contains(example, oneLine(part)) {
				t.Errorf("the example does not have:\n%s", part)
			}
		}
	}
}
