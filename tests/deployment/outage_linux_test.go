package deployment

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"

	"github.com/ringcore/ringcore/internal/testkit/deployed"
)

const metricsPage = "docs/reference/metrics.md"

// totalOutage loses all nodes, and brings them back at new addresses: first unable to start, and then whole.
func totalOutage(s *site) {
	const clusterDown = `ALERTS{alertname="RingcoreClusterDown", alertstate="firing", severity="critical"}`
	s.begin()
	p := startPrometheus(s)
	p.await("ringcore_members == 3", 3)
	p.await(`ALERTS{severity="critical"}`, 0)

	s.load.disturb()
	for _, node := range s.Nodes() {
		s.Kill(node)
	}
	p.await(clusterDown, 1)

	identities := map[string]string{}
	for _, node := range s.Nodes() {
		identities[node] = read(s.t, s.Volume(node), "node.json")
		must(s.t, os.Truncate(filepath.Join(s.Volume(node), "node.json"), 1))
		s.Start(node)
	}
	p.await(`ALERTS{alertname="RingcoreNodeDown", alertstate="firing"}`, 3)
	p.await(clusterDown, 1)

	for _, node := range s.Nodes() {
		s.Kill(node)
		write(s.t, s.Volume(node), "node.json", identities[node])
		s.Start(node)
	}
	s.recovered()
	p.await(`ALERTS{alertname=~"Ringcore(ClusterDown|NodeDown|NotScraped|MemberMissing|NodeWaits)"}`, 0)
	s.end()
}

// prometheus is a real one, with the manual's scrape configuration and the rules of deploy/.
type prometheus struct {
	s *site
	*deployed.Instance
}

func startPrometheus(s *site) prometheus {
	dir := s.NewDir("prometheus")
	certs, _ := s.credentials()
	addUser := regexp.MustCompile(`(ringcore user add .*) >(\S+)`).FindStringSubmatch(read(s.t, checkout, metricsPage))
	token := regexp.MustCompile(`(?m)^\S+$`).FindString(s.do(addUser[1]))
	write(s.t, dir, addUser[2], token)
	write(s.t, dir, "ca.crt", read(s.t, certs, "ca.crt"))
	write(s.t, dir, "alerts.yaml", read(s.t, checkout, "deploy", "alerts.yaml"))
	write(s.t, dir, "prometheus.yml", "global: {scrape_interval: 5s, evaluation_interval: 5s}\nrule_files: [alerts.yaml]\n"+s.scrapeConfig())
	image := deployed.MachineTools()
	image.Files["/prometheus"] = provided(s.t, "prometheus")
	image.Entrypoint = []string{"/prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"}
	labels := map[string]string{"app.kubernetes.io/name": "prometheus"}
	return prometheus{s, s.Namespace("monitoring").RunPod("prometheus", labels, image, dir)}
}

// await waits until an expression has so many series.
func (p prometheus) await(expr string, series int) {
	direct := &http.Client{Timeout: callTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	p.s.Await(expr, func() error {
		text, err := body(direct.Get("http://" + p.IP + ":9090/api/v1/query?query=" + url.QueryEscape(expr)))
		if err != nil {
			return err
		}
		var answer struct{ Data struct{ Result []any } }
		must(p.s.t, json.Unmarshal([]byte(text), &answer))
		if len(answer.Data.Result) != series {
			return fmt.Errorf("want %d series: %s", series, text)
		}
		return nil
	})
	p.s.Logf("%s has %d series", expr, series)
}
