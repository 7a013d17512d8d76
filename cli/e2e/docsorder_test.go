package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestWorkflowTutorial tests what ringcore new --workflow makes, and then builds and runs the page's listings.
func TestWorkflowTutorial(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	m, sh, ports := beginTutorial(t, "shop")
	adapt := strings.NewReplacer(
		"ringcore new shop", fmt.Sprintf("ringcore new shop --source %q", checkoutDir(t)),
		"./shop dev", fmt.Sprint("./shop dev --base-port ", ports),
	)
	page := docPages(t)[filepath.Join("docs", "learn", "workflow-tutorial.md")]
	for _, block := range docBlock.FindAllStringSubmatch(page, -1) {
		if block[1] == "go" {
			m.add(block[2])
			continue
		}
		runBlock(t, adapt.Replace(ports.apply(block[2])), m, sh, nil)
	}
	if ids := sh.run(`grep -h 'charging.*4500' n?.log | grep -o ' id=.*' | sort -u`); len(ids) != 1 {
		t.Errorf("the retried order was charged under the ids %q, want one", ids)
	}
}

func TestOrderExamplePage(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	binary := filepath.Join(t.TempDir(), "order")
	build := exec.Command("go", "build", "-ldflags=-s", "-o", binary, "../../examples/order")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	adapt := strings.NewReplacer(
		"./order dev", binary+" dev --base-port $(echo 127.0.0.1:7400 | cut -d: -f2)",
		"./order", binary,
	)
	runPage(t, "examples/order/README.md", adapt.Replace)
}

// The order's workflow has under 60 lines, and the README shows only code that the example has.
func TestPagesShowTheOrder(t *testing.T) {
	checkout := exampleFile(t, "order/checkout.go")
	if lines := strings.Count(checkout, "\n"); lines >= 60 {
		t.Errorf("the workflow has %d lines", lines)
	}
	all := checkout + exampleFile(t, "order/main.go") + exampleFile(t, "order/checkout_test.go")
	pages := docPages(t)
	_, readme, _ := strings.Cut(pages["README.md"], "## Write a workflow")
	if !strings.Contains(readme, "ringcoretest.CrashAtEachStep(") {
		t.Error("the README does not show CrashAtEachStep after its workflow")
	}
	for _, block := range docBlock.FindAllStringSubmatch(readme, -1) {
		if block[1] == "go" {
			wantParagraphs(t, "examples/order", all, block[2])
		}
	}
}
