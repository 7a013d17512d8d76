package e2e

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// isUsersPage reports whether a page is for those who use Ringcore, and not for those who change it.
func isUsersPage(page string) bool {
	if page == "CONTRIBUTING.md" || page == filepath.Join("docs", "design.md") {
		return false
	}
	return !isBelow("maintainers", page) && !isBelow("testdata", page) && !isBelow("tools", page)
}

// isBelow reports whether path leads through a folder of that name.
func isBelow(folder, path string) bool {
	return slices.Contains(strings.Split(filepath.ToSlash(path), "/"), folder)
}

// Users' pages name none of our tests. Those of the examples, and those that a page has its reader write, are the user's.
func TestDocUsersPagesNameNoTests(t *testing.T) {
	files := checkoutFiles(t, "_test.go", ".tmpl", ".md")
	maps.DeleteFunc(files, func(path, _ string) bool {
		return strings.HasSuffix(path, "_test.go") && !isBelow("examples", path)
	})
	usersTests := testsIn(files)
	testName := regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)[A-Z]\w+`)
	for page, text := range docPages(t) {
		if !isUsersPage(page) {
			continue
		}
		for _, name := range testName.FindAllString(text, -1) {
			if !usersTests[name] {
				t.Errorf("%s names %s: move that to docs/maintainers/evidence.md", page, name)
			}
		}
	}
}

// Users' pages name commits only in the tables of docs/versions.md.
func TestDocUsersPagesNameNoCommits(t *testing.T) {
	codeBlock := regexp.MustCompile("(?ms)^ *```.*?^ *```") // the output of commands has ids that look like commits
	tableRow := regexp.MustCompile(`(?m)^\|.*$`)
	hash := regexp.MustCompile(`\b(?:commit |release )?(?:[0-9a-f]{7,8}|[0-9a-f]{40})\b`)
	for page, text := range docPages(t) {
		if !isUsersPage(page) {
			continue
		}
		text = codeBlock.ReplaceAllString(text, "")
		if page == filepath.Join("docs", "versions.md") {
			text = tableRow.ReplaceAllString(text, "")
		}
		for _, found := range hash.FindAllString(text, -1) {
			isNumber := strings.Trim(found, "0123456789") == ""
			if !isNumber {
				t.Errorf("%s names %s: link to docs/versions.md instead", page, found)
			}
		}
	}
}

// Each guarantee has a row of evidence that names a test. TestDocTestNames checks that the test exists.
func TestDocGuarantees(t *testing.T) {
	pages := docPages(t)
	promises := numberedRows(t, pages[filepath.Join("docs", "guarantees.md")])
	evidence := numberedRows(t, sectionOf(pages[filepath.Join("docs", "maintainers", "evidence.md")], "Guarantees"))
	if len(promises) < 49 {
		t.Errorf("guarantees.md has only %d promises", len(promises))
	}
	for number := range promises {
		if !strings.Contains(evidence[number], "`Test") {
			t.Errorf("evidence.md names no test for guarantee %s", number)
		}
	}
	for number := range evidence {
		if promises[number] == "" {
			t.Errorf("evidence.md has guarantee %s, which guarantees.md lacks", number)
		}
	}
}

// Promises that share a number have the letters a, b, c and so on, and follow the one without a letter. So the row of
// evidence for that number is theirs too.
func TestDocGuaranteesWithLetters(t *testing.T) {
	page := docPages(t)[filepath.Join("docs", "guarantees.md")]
	var number string
	var letter byte
	for _, m := range regexp.MustCompile(`(?m)^\| (\d+)([a-z]?) \|`).FindAllStringSubmatch(page, -1) {
		if m[2] == "" {
			number = m[1]
			letter = 'a'
			continue
		}
		if m[1] != number || m[2][0] != letter {
			t.Errorf("guarantee %s%s stands where %s%c belongs", m[1], m[2], number, letter)
		}
		letter++
	}
}

// numberedRows returns the rows of tables whose first cell is a number, by that number.
func numberedRows(t *testing.T, text string) map[string]string {
	t.Helper()
	rows := make(map[string]string)
	for _, m := range regexp.MustCompile(`(?m)^\| (\d+) \|.*$`).FindAllStringSubmatch(text, -1) {
		if rows[m[1]] != "" {
			t.Errorf("a second row has the number of %s", m[0])
		}
		rows[m[1]] = m[0]
	}
	return rows
}

// sectionOf returns a page's text from a second-level heading up to the next.
func sectionOf(page, heading string) string {
	_, rest, _ := strings.Cut(page, "\n## "+heading+"\n")
	section, _, _ := strings.Cut(rest, "\n## ")
	return section
}

// The tree of docs/design.md has a line for each top-level folder that leads to Go files, and for none that is gone.
func TestDocTree(t *testing.T) {
	listed := foldersOfTree(sectionOf(docPages(t)[filepath.Join("docs", "design.md")], "The tree"))
	for _, folder := range listed {
		if _, err := os.Stat(filepath.Join("..", "..", folder)); err != nil {
			t.Errorf("the tree of docs/design.md has %s, which does not exist", folder)
		}
	}
	packages := make(map[string]bool)
	for file := range checkoutFiles(t, ".go") {
		top, _, _ := strings.Cut(filepath.Dir(file), string(filepath.Separator))
		packages[top] = true
	}
	for folder := range packages {
		if folder != "." && !slices.Contains(listed, folder) {
			t.Errorf("the tree of docs/design.md lacks %s", folder)
		}
	}
}

// foldersOfTree returns the names in a list whose lines are "name/ description".
func foldersOfTree(tree string) (folders []string) {
	for _, m := range regexp.MustCompile(`(?m)^(\S+)/ +\S`).FindAllStringSubmatch(tree, -1) {
		folders = append(folders, m[1])
	}
	return folders
}

// The index in docs/design.md has each protocol's page.
func TestDocProtocolIndex(t *testing.T) {
	pages := docPages(t)
	index := sectionOf(pages[filepath.Join("docs", "design.md")], "Protocols")
	for page := range pages {
		if isBelow("protocols", page) && !strings.Contains(index, "/"+filepath.Base(page)+")") {
			t.Errorf("the protocols of docs/design.md lack %s", page)
		}
	}
}
