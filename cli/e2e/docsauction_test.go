package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func checkoutDir(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// beginTutorial returns a shell in an empty directory, and the module that "ringcore new NAME" will make there.
func beginTutorial(t *testing.T, name string) (*docModule, *shell, docPorts) {
	t.Helper()
	m := newDocModule(t)
	ports := docPorts(freePorts(t, 100))
	m.write("go.work", fmt.Sprintf("go 1.27.0\n\nuse ./%s\nuse %q\n", name, checkoutDir(t)))
	sh := newShell(t, m.dir, "RINGCORE_ENDPOINT="+ports.apply("http://127.0.0.1:7402"), "TMPDIR="+m.dir)
	m.dir = filepath.Join(m.dir, name)
	return m, sh, ports
}

// TestTutorial runs docs/learn/tutorial.md: it builds and tests what ringcore new makes, and then the page's listings.
func TestTutorial(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	m, sh, ports := beginTutorial(t, "auction")
	adapt := strings.NewReplacer(
		"ringcore new auction", fmt.Sprintf("ringcore new auction --source %q", checkoutDir(t)), // this ringcore is not in the checkout
		"./auction dev", fmt.Sprint("./auction dev --base-port ", ports),
		`"seconds":60`, `"seconds":10`,
	)
	for _, block := range docBlock.FindAllStringSubmatch(docPages(t)[filepath.Join("docs", "learn", "tutorial.md")], -1) {
		if block[1] == "go" {
			m.add(block[2])
			continue
		}
		runBlock(t, adapt.Replace(ports.apply(block[2])), m, sh, nil)
		for _, st := range docSteps(block[0]) {
			// runBlock takes any number for any other.
			if strings.HasSuffix(st.cmd, "wallet get sam") || strings.HasSuffix(st.cmd, "revenue") {
				until(t, st.cmd, func() error {
					if got := sh.run(st.cmd); !slices.Equal(got, st.want) {
						return fmt.Errorf("it prints %q, not %q", got, st.want)
					}
					return nil
				})
			}
		}
	}
}

// The auction's services have under 100 lines, and the tutorial shows the whole program.
func TestPagesShowTheAuction(t *testing.T) {
	service := exampleFile(t, "auction/service.go")
	program := service + "\n" + exampleFile(t, "auction/main.go")
	if lines := strings.Count(service, "\n"); lines >= 100 {
		t.Errorf("the auction's services have %d lines", lines)
	}
	if lines := strings.Count(program, "\n"); lines >= 130 {
		t.Errorf("the whole auction has %d lines", lines)
	}
	pages := docPages(t)
	all := program + "\n" + exampleFile(t, "auction/service_test.go")
	wantParagraphs(t, "docs/learn/tutorial.md", pages[filepath.Join("docs", "learn", "tutorial.md")], all)
}

// exampleFile returns a file below examples, without its package comment.
func exampleFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "examples", path))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(b), "package main")
	if !found {
		t.Fatalf("%s is not of package main", path)
	}
	return "package main" + rest
}

// wantParagraphs checks that text has each paragraph of parts.
func wantParagraphs(t *testing.T, name, text, parts string) {
	t.Helper()
	for part := range strings.SplitSeq(strings.TrimSpace(parts), "\n\n") {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks:\n%s", name, part)
		}
	}
}
