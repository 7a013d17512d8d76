package e2e

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// prometheusServer is a real Prometheus that scrapes a cluster, with the rules of deploy/alerts.yaml.
type prometheusServer struct{ api *process }

const prometheusConfig = `global: {scrape_interval: 5s, evaluation_interval: 5s}
rule_files: [%q]
scrape_configs: [{job_name: ringcore, static_configs: [{targets: ["%s"]}]}]
`

func startPrometheus(c *lotsCluster) prometheusServer {
	rules, err := filepath.Abs("../../deploy/alerts.yaml")
	c.must(err)
	var targets []string
	for _, p := range c.nodes {
		targets = append(targets, p.http)
	}
	dir := c.t.TempDir()
	c.must(os.WriteFile(filepath.Join(dir, "config.yaml"), fmt.Appendf(nil, prometheusConfig, rules, strings.Join(targets, `", "`)), 0o600))
	s := prometheusServer{&process{t: c.t, http: freeAddr(c.t)}}
	cmd := exec.CommandContext(c.t.Context(), "prometheus", "--config.file=config.yaml", "--storage.tsdb.path=data", "--log.level=error", "--web.listen-address="+s.api.http)
	cmd.Dir = dir
	cmd.Stderr = c.t.Output()
	c.must(cmd.Start())
	c.t.Cleanup(func() { cmd.Wait() })
	s.await("sum(up)", len(targets))
	return s
}

// query returns the samples of an expression, sorted, as "label values=value" with commas between them.
func (s prometheusServer) query(expr string) (string, error) {
	var answer struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}
	err := s.api.get("/api/v1/query?query="+url.QueryEscape(expr), &answer)
	var samples []string
	for _, r := range answer.Data.Result {
		labels := strings.Join(slices.Sorted(maps.Values(r.Metric)), " ")
		samples = append(samples, strings.TrimPrefix(fmt.Sprint(labels, "=", r.Value[1]), "="))
	}
	slices.Sort(samples)
	return strings.Join(samples, ", "), err
}

// await waits until query returns want.
func (s prometheusServer) await(expr string, want any) {
	t := s.api.t
	t.Helper()
	for began := time.Now(); ; system.Sleep(t.Context(), time.Second) {
		got, err := s.query(expr)
		if err == nil && got == fmt.Sprint(want) {
			return
		}
		if time.Since(began) > 6*time.Minute {
			t.Fatalf("%s is %q, and not %v: %v", expr, got, want, err)
		}
	}
}
