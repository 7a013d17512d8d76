package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each procedure and playbook has a test in docs/maintainers/evidence.md, and each playbook has all its parts.
func TestDocPlaybooks(t *testing.T) {
	pages := docPages(t)
	evidence := pages[filepath.Join("docs", "maintainers", "evidence.md")]
	for _, want := range []struct {
		page  string
		least int
		parts []string
	}{
		{"cluster.md", 5, nil},
		{"upgrade.md", 4, nil},
		{"playbooks.md", 8, []string{"**Symptom.**", "**Check.**", "**Fix.**", "`ringcore"}},
	} {
		books := strings.Split(pages[filepath.Join("docs", "operate", want.page)], "\n## ")[1:]
		if len(books) < want.least {
			t.Errorf("%s has only %d entries", want.page, len(books))
		}
		for _, book := range books {
			title, text, _ := strings.Cut(book, "\n")
			link := "(../operate/" + want.page + "#" + anchorsOf("# " + title)[0] + ")"
			tested := regexp.MustCompile(regexp.QuoteMeta(link) + ".*`(Test|make )")
			if !tested.MatchString(evidence) {
				t.Errorf("evidence.md names no test for %q", title)
			}
			for _, part := range want.parts {
				if !strings.Contains(text, part) {
					t.Errorf("%q has no %s", title, part)
				}
			}
		}
	}
}
