package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each listing of the page about embedding is a part of the example, up to indentation and "// ...".
func TestDocEmbeddingQuotesItsExample(t *testing.T) {
	oneLine := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	files, _ := filepath.Glob(filepath.Join("..", "..", "examples", "webapp", "*.go"))
	var example string
	for _, file := range files {
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		example += oneLine(string(code))
	}
	listings := docBlock.FindAllStringSubmatch(docPages(t)[filepath.Join("docs", "services", "embed.md")], -1)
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
