package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each procedure and playbook names a test that performs it, and each playbook has all its parts.
func TestDocPlaybooks(t *testing.T) {
	page := docPages(t)[filepath.Join("docs", "operate", "operations.md")]
	tested := regexp.MustCompile("\\*Tested by\\*\\s`(Test|make )")
	for _, want := range []struct {
		section string
		least   int
		parts   []string
	}{
		{"Changing the cluster", 5, nil},
		{"Playbooks", 8, []string{"**Symptom.**", "**Check.**", "**Fix.**", "`ringcore"}},
	} {
		_, section, _ := strings.Cut(page, "\n## "+want.section+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		books := strings.Split(section, "\n### ")[1:]
		if len(books) < want.least {
			t.Errorf("%q has only %d entries", want.section, len(books))
		}
		for _, book := range books {
			title, text, _ := strings.Cut(book, "\n")
			if !tested.MatchString(text) {
				t.Errorf("%q names no test", title)
			}
			for _, part := range want.parts {
				if !strings.Contains(text, part) {
					t.Errorf("%q has no %s", title, part)
				}
			}
		}
	}
}
