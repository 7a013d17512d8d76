package e2e

import (
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// checkoutFiles returns the files with one of the suffixes, by their paths in the checkout.
func checkoutFiles(t *testing.T, suffixes ...string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	checkout := os.DirFS(filepath.Join("..", ".."))
	err := fs.WalkDir(checkout, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (isIgnoredFolder(d.Name()) || isUsersModule(checkout, path)) {
			return fs.SkipDir
		}
		wanted := slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(path, suffix) })
		if d.IsDir() || !wanted {
			return nil
		}
		b, err := fs.ReadFile(checkout, path)
		files[filepath.FromSlash(path)] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 10 {
		t.Fatalf("only %d files end in one of %q", len(files), suffixes)
	}
	return files
}

// isIgnoredFolder reports whether a folder is hidden, or holds what a build or a node has written.
func isIgnoredFolder(name string) bool {
	hidden := name != "." && strings.HasPrefix(name, ".")
	return hidden || name == "dist" || name == "bin" || name == "ringcore-data"
}

// isUsersModule reports whether a folder holds a module that is not the project's, such as one from ringcore new.
func isUsersModule(checkout fs.FS, folder string) bool {
	top, _, _ := strings.Cut(folder, "/")
	if slices.Contains([]string{".", "examples", "internal", "testdata", "tests", "tools"}, top) {
		return false
	}
	_, err := fs.Stat(checkout, folder+"/go.mod")
	return err == nil
}

// docPages are the checkout's Markdown files, by their paths.
func docPages(t *testing.T) map[string]string {
	t.Helper()
	return checkoutFiles(t, ".md")
}

var (
	docLink   = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	docFile   = regexp.MustCompile("`((?:[a-z][a-z0-9_-]*/)+[a-z0-9_]+\\.(?:go|md|sh|svg|txtar|json))`")
	docFolder = regexp.MustCompile("`((?:admin|cli|client|cmd|dataplane|docs|examples|internal|metadata|testdata|vnodes)(?:/[a-z0-9]+)+)/?`")
)

// Every relative link of a page, and every path of a file or folder in it, leads somewhere.
func TestDocLinks(t *testing.T) {
	pages := docPages(t)
	for page, text := range pages {
		dir := filepath.Join("..", "..", filepath.Dir(page))
		for _, m := range docLink.FindAllStringSubmatch(text, -1) {
			u, err := url.Parse(m[1])
			if err != nil {
				t.Errorf("%s: link %s: %v", page, m[1], err)
				continue
			}
			if u.Scheme != "" {
				continue
			}
			target := text
			if u.Path != "" {
				target = pages[filepath.Join(filepath.Dir(page), u.Path)]
			}
			if u.Fragment != "" && !slices.Contains(anchorsOf(target), u.Fragment) {
				t.Errorf("%s: link %s names no heading", page, m[1])
			}
			if _, err := os.Stat(filepath.Join(dir, u.Path)); err != nil {
				t.Errorf("%s: link %s leads nowhere", page, m[1])
			}
		}
		paths := slices.Concat(docFile.FindAllStringSubmatch(text, -1), docFolder.FindAllStringSubmatch(text, -1))
		for _, m := range paths {
			here, _ := filepath.Glob(filepath.Join(dir, m[1]))
			top, _ := filepath.Glob(filepath.Join("..", "..", m[1]))
			if len(here)+len(top) == 0 {
				t.Errorf("%s: there is no %s", page, m[1])
			}
		}
	}
}

// pageMention is a page's path from docs/ on, or its bare name, and perhaps an anchor.
var pageMention = regexp.MustCompile(`(\bdocs/[\w/-]+\.md|[\w-]+\.md)\b(?:#([\w-]+))?`)

// Every page and heading that is named in source, messages, the console, alerts or deployment files exists.
func TestDocMentions(t *testing.T) {
	anchors := make(map[string][]string) // by the page's path, and by its bare name
	for page, text := range docPages(t) {
		for _, name := range []string{filepath.ToSlash(page), filepath.Base(page)} {
			anchors[name] = append(anchors[name], anchorsOf(text)...)
		}
	}
	files := checkoutFiles(t, ".go", ".tmpl", ".js", ".html", ".json", ".yaml", ".yml", ".toml", ".service", ".sh", "Makefile", "Dockerfile")
	n := 0
	for file, text := range files {
		for _, m := range pagesMentionedIn(text) {
			n++
			headings, exists := anchors[m[1]]
			if !exists {
				t.Errorf("%s names %s, which is no page", file, m[1])
			} else if m[2] != "" && !slices.Contains(headings, m[2]) {
				t.Errorf("%s names %s, which is no heading", file, m[0])
			}
		}
	}
	if n < 30 {
		t.Errorf("only %d mentions were found", n)
	}
}

// pagesMentionedIn returns the matches of pageMention. Matching whole files would take seconds.
func pagesMentionedIn(text string) (matches [][]string) {
	for line := range strings.Lines(text) {
		if strings.Contains(line, ".md") {
			matches = append(matches, pageMention.FindAllStringSubmatch(line, -1)...)
		}
	}
	return matches
}

// anchorsOf returns the link targets that GitHub derives from a page's headings.
func anchorsOf(page string) []string {
	var anchors []string
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, m := range regexp.MustCompile(`(?m)^#+ (.+)$`).FindAllStringSubmatch(page, -1) {
		anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return anchors
}

// docCommand is a command of ringcore in a page: in a console block, or between backquotes.
var docCommand = regexp.MustCompile("(?m)(?:^\\$ (?:.* )?|`)(?:go run \\./cmd/)?ringcore ([a-z-][^`\n#&|<>]*)")

// Every job of make soak, bench and compat that a page or a test names is one.
func TestDocMakeJobs(t *testing.T) {
	texts := docPages(t)
	maps.Copy(texts, checkoutFiles(t, "_test.go"))
	named := regexp.MustCompile(`(?:make (soak|bench|compat) NAME=|testenv\.(Soak|Bench)\(t, ")([a-z0-9-]+)`)
	n := 0
	for file, text := range texts {
		for _, m := range named.FindAllStringSubmatch(text, -1) {
			n++
			target := strings.ToLower(m[1] + m[2])
			job := m[3]
			script, err := os.ReadFile(filepath.Join("..", "..", "tools", "jobs", target+".sh"))
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(string(script), "\njob-"+job+"()") {
				t.Errorf("%s names make %s NAME=%s, which is no job", file, target, job)
			}
		}
	}
	if n < 50 {
		t.Errorf("only %d jobs were found", n)
	}
}

// Every make target that a page names is one.
func TestDocMakeTargets(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join("..", "..", "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for page, text := range docPages(t) {
		for _, m := range regexp.MustCompile("`make ([a-z0-9-]+)").FindAllStringSubmatch(text, -1) {
			n++
			if !regexp.MustCompile("(?m)^" + m[1] + ":").Match(makefile) {
				t.Errorf("%s names make %s, which is no target", page, m[1])
			}
		}
	}
	if n < 20 {
		t.Errorf("only %d targets were found", n)
	}
}

// Every command that a page shows exists, and so do its flags.
func TestDocCommands(t *testing.T) {
	n := 0
	for page, text := range docPages(t) {
		for _, m := range docCommand.FindAllStringSubmatch(text, -1) {
			n++
			if err := checkCommand(strings.Fields(m[1])); err != nil {
				t.Errorf("%s: ringcore %s: %v", page, strings.TrimSpace(m[1]), err)
			}
		}
	}
	if n < 50 {
		t.Errorf("only %d commands were found", n)
	}
	for _, wrong := range []string{"cluster nosuch", "kv get --nosuch k", "nosuch"} {
		if checkCommand(strings.Fields(wrong)) == nil {
			t.Errorf("ringcore %s is let pass", wrong)
		}
	}
}

// checkCommand looks for a command and its flags, without their values.
func checkCommand(words []string) error {
	var path, flags []string
	for i, w := range words {
		switch {
		case strings.HasPrefix(w, "-"):
			name, _, _ := strings.Cut(w, "=")
			flags = append(flags, strings.TrimRight(name, ".,;:)"))
		case i > 0 && strings.HasPrefix(words[i-1], "--") && len(path) == 0: // its value
		default:
			path = append(path, strings.Trim(w, ".,;:()"))
		}
	}
	root := commands.Root(&base.App{})
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Find(path)
	if err != nil {
		return err
	}
	if cmd.HasSubCommands() && len(rest) > 0 && regexp.MustCompile(`^[a-z-]+$`).MatchString(rest[0]) {
		return fmt.Errorf("%s has no command %s", cmd.CommandPath(), rest[0])
	}
	for _, f := range flags {
		if !hasFlag(cmd, f) {
			return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), f)
		}
	}
	return nil
}

func hasFlag(cmd *cobra.Command, f string) bool {
	cmd.InitDefaultHelpFlag()
	if name, ok := strings.CutPrefix(f, "--"); ok {
		return name == "" || cmd.Flags().Lookup(name) != nil || cmd.InheritedFlags().Lookup(name) != nil
	}
	name := strings.TrimPrefix(f, "-")
	return len(name) == 1 && (cmd.Flags().ShorthandLookup(name) != nil || cmd.InheritedFlags().ShorthandLookup(name) != nil)
}

// docs/reference/errors.md has each code once, with its number, name and status, and each error
// variable that Go callers have.
func TestDocErrors(t *testing.T) {
	text := docPages(t)[filepath.Join("docs", "reference", "errors.md")]
	rows := regexp.MustCompile("(?m)^\\| (\\d+) \\| `([a-z_]+)` \\| (\\d+) \\| ([^|]*)\\|").FindAllStringSubmatch(text, -1)
	seen := make(map[string]bool)
	for _, r := range rows {
		var n int
		_, _ = fmt.Sscan(r[1], &n)
		code := wire.Code(n)
		resp := "ERR"
		switch status := code.HTTPStatus(); {
		case code == wire.OK:
			resp = ""
		case code == wire.NotFound:
			resp = "nil, or ERR"
		case code == wire.Unauthenticated:
			resp = "NOAUTH"
		case code == wire.Forbidden:
			resp = "NOPERM"
		case code == wire.DiskFull:
			resp = "MISCONF"
		case code == wire.Maybe || code == wire.Deadline || code == wire.QuorumNotMet:
			resp = "MAYBE"
		case status == 503 || status == 504:
			resp = "TRYAGAIN"
		}
		if seen[r[1]] || r[2] != code.String() || r[3] != fmt.Sprint(code.HTTPStatus()) || strings.TrimSpace(r[4]) != resp {
			t.Errorf("errors.md has %q for %d %s %d %s", r[0], n, code, code.HTTPStatus(), resp)
		}
		seen[r[1]] = true
	}
	for n := 0; ; n++ {
		if strings.HasPrefix(wire.Code(n).String(), "code_") {
			if len(seen) != n {
				t.Errorf("errors.md has %d codes, and there are %d", len(seen), n)
			}
			break
		}
		if !seen[fmt.Sprint(n)] {
			t.Errorf("errors.md does not have %d %s", n, wire.Code(n))
		}
	}
	for _, line := range strings.Split(base.ExitCodesHelp, "\n") {
		code, when, _ := strings.Cut(strings.TrimSpace(line), " ")
		if row := fmt.Sprintf("| %s | %s |", code, strings.TrimSpace(when)); !strings.Contains(text, row) {
			t.Errorf("errors.md does not have the row %s", row)
		}
	}
	for pkg, files := range map[string][]string{"ringcore": {"errors.go"}, "client": {"client/errors.go"}} {
		for _, f := range files {
			b, err := os.ReadFile(filepath.Join("..", "..", f))
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range regexp.MustCompile(`(?m)^\s+(Err[A-Z]\w+) `).FindAllStringSubmatch(string(b), -1) {
				if !strings.Contains(text, "`"+pkg+"."+m[1]+"`") {
					t.Errorf("errors.md does not have %s.%s", pkg, m[1])
				}
			}
		}
	}
}

// testsIn returns the names of the tests that the files declare.
func testsIn(files map[string]string) map[string]bool {
	tests := make(map[string]bool)
	declared := regexp.MustCompile(`\nfunc ((?:Test|Fuzz|Benchmark)\w+)\(`)
	for _, text := range files {
		for _, m := range declared.FindAllStringSubmatch(text, -1) {
			tests[m[1]] = true
		}
	}
	return tests
}

// Every test that a page names exists.
func TestDocTestNames(t *testing.T) {
	tests := testsIn(checkoutFiles(t, "_test.go"))
	for page, text := range docPages(t) {
		for _, m := range regexp.MustCompile("`((?:Test|Fuzz|Benchmark)\\w+)`").FindAllStringSubmatch(text, -1) {
			if !tests[m[1]] {
				t.Errorf("%s names %s, which does not exist", page, m[1])
			}
		}
	}
}
