package proxied

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/launch"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// defaultNginx sets only what TLS needs, and has one more upstream. The server on 7445 speaks plain HTTP to a node that takes only TLS.
func defaultNginx(upstream string) string {
	return nginxHead + `
	log_format statuses $status;
	upstream nodes {
		server HOST:7402;
		server HOST:7412;
		server HOST:7422;
		` + upstream + `
	}
	server {
		listen HOST:7443 ssl;
		access_log statuses.log statuses;
		location / { proxy_pass https://nodes; }
	}
	server {
		listen HOST:7445 ssl;
		location / { proxy_pass http://HOST:7402; }
	}
}
`
}

// defaultHaproxy has the timeouts of Debian's package, and no health checks.
const defaultHaproxy = `
global
	maxconn 500
	log stderr format raw local0
defaults
	mode http
	log global
	log-format "status %ST"
	timeout connect 5s
	timeout client 50s
	timeout server 50s
listen nodes
	bind HOST:7444 ssl crt node.pem
	server n1 HOST:7402 ssl ca-file certs/ca.crt
	server n2 HOST:7412 ssl ca-file certs/ca.crt
	server n3 HOST:7422 ssl ca-file certs/ca.crt
`

const (
	plainUpstreamOfNginx   = "server HOST:7445;"
	plainUpstreamOfHaproxy = "	server plain HOST:7402\n"
)

const prometheusConfig = `
global: {scrape_interval: 1s}
scrape_configs:
  - job_name: ringcore
    scheme: https
    tls_config: {ca_file: certs/ca.crt, cert_file: certs/client.crt, key_file: certs/client.key}
    static_configs: [{targets: ["HOST:7402", "HOST:7412", "HOST:7422"]}]
`

// route is a story with a worker behind each proxy. A worker's queue has the name of its proxy.
type route struct {
	*story
	nginx, haproxy *launch.Process
	workers        []*launch.Process
}

// TestWorkersOutlastTheirRoute is make soak NAME=routes. Its sleeps are the lengths of the faults.
func TestWorkersOutlastTheirRoute(t *testing.T) {
	testenv.Soak(t, "routes")
	s := &route{story: newStory(t, release{})}
	s.startPrometheus()
	s.awaitDemand("before the first task", 0)
	s.startProxies("", "")
	s.write("token", s.token)
	s.startWorker("nginx", s.proxy())
	s.startWorker("haproxy", "https://"+s.host+":7444")

	s.begin(behindBoth(job{Name: "long", Until: "survived"}, 3)...)
	s.begin(behindBoth(job{Name: "limited", Task: limited.Name, Until: "survived"}, 2)...)
	s.begin(behindBoth(job{Name: "patient", Task: patient.Name, Until: "reconnected"}, 1)...)
	s.awaitDemand("during long tries", 6)
	s.deploy()
	s.awaitDemand("after a restart of the nodes", 6)

	for i, node := range s.nodes {
		s.must(node.Signal(syscall.SIGSTOP))
		s.workFor(40*time.Second, fmt.Sprint("with node ", i+1, " frozen"))
		s.must(node.Signal(syscall.SIGCONT))
		s.awaitHealthy()
	}
	s.breakAnUpstream()
	s.rotateToken()
	s.write("survived", "")
	s.awaitAllBut("patient")
	s.cutOff()
	s.awaitResults()
	s.awaitDemand("after the last task", 0)
	for _, w := range s.workers {
		if said := w.Log.String(); strings.Contains(said, "try cancelled") {
			t.Errorf("a worker has said:\n%s", said)
		}
	}
	t.Logf("%d runs have completed, and each try has started once", len(s.starts))
}

// behindBoth returns n copies of a job for each worker.
func behindBoth(j job, n int) (jobs []job) {
	for i := range n {
		for _, queue := range []string{"nginx", "haproxy"} {
			next := j
			next.Name = fmt.Sprint(j.Name, " ", queue, " ", i)
			next.Queue = queue
			jobs = append(jobs, next)
		}
	}
	return jobs
}

// workFor starts short runs while a fault lasts.
func (s *route) workFor(length time.Duration, name string) {
	const rounds = 10
	jobs := behindBoth(job{Name: name, Seconds: 1, Until: "."}, rounds)
	began := time.Now()
	for round := range rounds {
		time.Sleep(time.Until(began.Add(length * time.Duration(round+1) / rounds)))
		s.order(jobs[2*round], jobs[2*round+1])
	}
	s.t.Logf("%v %s", time.Since(began).Round(time.Second), name)
}

func (s *route) awaitAllBut(prefix string) {
	for name := range s.starts {
		if !strings.HasPrefix(name, prefix) {
			s.awaitResult(name)
		}
	}
}

func (s *route) startProxies(nginxUpstream, haproxyUpstream string) {
	s.nginx = s.startNginx(defaultNginx(nginxUpstream))
	s.write("node.pem", s.read("certs/node.crt")+s.read("certs/node.key"))
	s.write("haproxy.cfg", strings.ReplaceAll(defaultHaproxy+haproxyUpstream, "HOST", s.host))
	s.haproxy = s.start("haproxy", exec.Command(installed(s.t, "haproxy"), "-db", "-f", "haproxy.cfg"))
}

func (s *route) startWorker(queue, endpoint string) {
	cmd := s.child("worker", endpoint, queue)
	cmd.Env = append(cmd.Env, "RINGCORE_TOKEN_FILE=token")
	s.workers = append(s.workers, s.start("the worker behind "+queue, cmd))
}

// breakAnUpstream lasts until the cut.
func (s *route) breakAnUpstream() {
	s.nginx.Kill()
	s.haproxy.Kill()
	s.startProxies(plainUpstreamOfNginx, plainUpstreamOfHaproxy)
	s.workFor(20*time.Second, "with an upstream that answers 400")
	s.must(says(s.read("statuses.log"), "400\n"))
	s.must(says(s.haproxy.Log.String(), "status 400"))
}

func (s *route) rotateToken() {
	token := s.ringcore("user", "rotate", "workers")
	s.until("the old token is refused", func() error { return says(s.haproxy.Log.String(), "status 401") })
	s.write("token", token+"\n")
	s.workFor(25*time.Second, "with a new token")
}

// cutOff ends one proxy, so that it refuses connections, and freezes the other, so that it is silent. Some tries end meanwhile.
func (s *route) cutOff() {
	s.begin(behindBoth(job{Name: "patient and early", Task: patient.Name, Until: "cut"}, 2)...)
	s.nginx.Kill()
	s.must(s.haproxy.Signal(syscall.SIGSTOP))
	s.write("cut", "")
	time.Sleep(2 * time.Minute)
	s.startNginx(defaultNginx(""))
	s.must(s.haproxy.Signal(syscall.SIGCONT))
	s.workFor(10*time.Second, "after a cut of two minutes")
	s.write("reconnected", "")
}

func (s *route) startPrometheus() {
	s.write("prometheus.yml", strings.ReplaceAll(prometheusConfig, "HOST", s.host))
	s.start("Prometheus", exec.Command(installed(s.t, "prometheus"),
		"--config.file=prometheus.yml", "--storage.tsdb.path=samples", "--web.listen-address="+s.host+":7490"))
}

// awaitDemand waits until the manifest's query has a value for the task "go", from samples of all nodes that are taken from now on.
func (s *route) awaitDemand(when string, want int) {
	manifest, err := os.ReadFile("../../deploy/kubernetes-workers.yaml")
	s.must(err)
	query := strings.ReplaceAll(string(regexp.MustCompile(`query: >-\s+(.+)`).FindSubmatch(manifest)[1]), "render", inGo.Name)
	began := time.Now()
	scraped := fmt.Sprintf("count(timestamp(ringcore_members) > %d)", began.Unix()+1)
	s.until("Prometheus has scraped all nodes", func() error { return s.wantValue(scraped, nodeCount) })
	s.until("the query is right "+when, func() error { return s.wantValue(query, want) })
	s.t.Logf("%s, the query gives %d after %v", when, want, time.Since(began).Round(time.Second))
}

func (s *route) wantValue(query string, want int) error {
	target := "http://" + s.host + ":7490/api/v1/query?query=" + url.QueryEscape(query)
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, target, http.NoBody)
	s.must(err)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var reply struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	if err := json.NewDecoder(response.Body).Decode(&reply); err != nil {
		return err
	}
	if got := reply.Data.Result; len(got) != 1 || got[0].Value[1] != fmt.Sprint(want) {
		return fmt.Errorf("%s gives %v, want %d", query, got, want)
	}
	return nil
}
