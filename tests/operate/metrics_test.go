package operate

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// scrape returns the names of the node's own metrics and their help, after some requests.
func scrape(t *testing.T) map[string]string {
	help := map[string]string{}
	story(t, 1, node.Config{}, func(_ *testing.T, c *testcluster.Cluster) {
		c.Request(c.Node(0), "PUT", "/v1/kv/default/k", "v")
		c.Request(c.Node(0), "GET", "/v1/kv/default/k", "")
		c.Request(c.Node(0), "POST", "/v1/services/bank/deposit/k", "")
		_, text := c.Request(c.Node(0), "GET", "/metrics", "")
		for _, m := range regexp.MustCompile(`(?m)^# HELP (ringcore_\w+) (.+)$`).FindAllStringSubmatch(text, -1) {
			help[m[1]] = m[2]
		}
	}, withBank)
	return help
}

// TestMetricsAreDocumented: docs/reference/metrics.md has every metric with its help, and no other; the
// alert rules and the dashboard ask for nothing that there is not.
func TestMetricsAreDocumented(t *testing.T) {
	help := scrape(t)
	if len(help) < 40 {
		t.Fatalf("only %d metrics: %v", len(help), help)
	}
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	told := map[string]string{}
	for _, m := range regexp.MustCompile("(?m)^\\| `(ringcore_\\w+)[^|]* \\| \\w+ \\| (.+) \\|$").FindAllStringSubmatch(string(page), -1) {
		told[m[1]] = m[2]
	}
	for name, text := range help {
		if told[name] == "" {
			t.Errorf("docs/reference/metrics.md lacks %s: %s", name, text)
		} else if !strings.HasPrefix(told[name], text) {
			t.Errorf("docs/reference/metrics.md says of %s: %s; it says of itself: %s", name, told[name], text)
		}
	}
	sometimes := regexp.MustCompile(`Only while`)
	for name, text := range told {
		if help[name] == "" && !sometimes.MatchString(text) {
			t.Errorf("docs/reference/metrics.md has %s, which there is not", name)
		}
	}
	for _, file := range []string{"alerts.yaml", "grafana.json"} {
		text, err := os.ReadFile(filepath.Join("..", "..", "deploy", file))
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\bringcore_\w+`).FindAllString(string(text), -1)
		if len(names) < 8 {
			t.Errorf("%s asks for %d metrics", file, len(names))
		}
		for _, name := range names {
			base := regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, "")
			if told[name] == "" && told[base] == "" {
				t.Errorf("deploy/%s asks for %s, which there is not", file, name)
			}
		}
		for _, m := range regexp.MustCompile(`code=~"([^"]+)"`).FindAllStringSubmatch(string(text), -1) {
			for name := range strings.SplitSeq(m[1], "|") {
				if !isCode(name) {
					t.Errorf("deploy/%s asks for the code %s, which there is not", file, name)
				}
			}
		}
	}
}

// isCode reports whether a request can end with a code of that name.
func isCode(name string) bool {
	for c := range 256 {
		if wire.Code(c).String() == name {
			return true
		}
	}
	return false
}
