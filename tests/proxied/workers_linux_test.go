package proxied

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/launch"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// TestWorkersBehindNginx is also make soak NAME=workers, where the first tries take a minute. Otherwise they take as long as
// the deploy.
func TestWorkersBehindNginx(t *testing.T) {
	testenv.Slow(t)
	var length time.Duration
	if testenv.Soaking() {
		length = testenv.Length(t, time.Minute)
	}
	s := newStory(t, release{})
	s.startWorkers()
	s.deployUnderRunningTries(length)
	s.loseWorkers()

	s.begin(job{Name: "after idling", Until: "."}) // the Python worker has only polled since the deploy
	s.awaitResults()
	if said := s.read("nginx.log"); strings.Contains(said, "timed out") {
		t.Errorf("nginx has ended a request:\n%s", said)
	}
	for _, p := range append(s.nodes[:], s.python) {
		select {
		case <-p.Exited():
			t.Errorf("%.40s has ended: %s", p.Cmd, p.Cmd.ProcessState)
		default:
		}
	}
}

// story is a site with workers, and the runs that were started on it.
type story struct {
	*site
	on           typed.Caller
	a, b, python *launch.Process
	starts       map[string]int // how often each job must have started
}

func newStory(t *testing.T, other release) *story {
	installed(t, "nginx")
	installed(t, "python3")
	s := &story{site: newSite(t, other), starts: make(map[string]int)}
	secure, err := client.LoadTLS(filepath.Join(s.dir, "certs"))
	s.must(err)
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{s.addr(0), s.addr(1), s.addr(2)}, TLS: secure, Timeout: time.Minute})
	s.must(err)
	t.Cleanup(func() { s.must(c.Close()) })
	s.on = typed.Client(c)
	return s
}

func (s *story) startWorkers() (nginx *launch.Process) {
	nginx = s.startNginx(nginxConfig)
	s.a, s.b, s.python = s.startGoWorker("a"), s.startGoWorker("b"), s.startPythonWorker(s.proxy())
	return nginx
}

func (s *story) deployUnderRunningTries(length time.Duration) {
	jobs := []job{{Name: "python", Seconds: length.Seconds(), Until: "deployed"}}
	for i := range 8 {
		jobs = append(jobs, job{Name: fmt.Sprint("long-", i), Queue: []string{"a", "b"}[i%2], Seconds: length.Seconds(), Until: "deployed"})
	}
	s.begin(jobs...)
	s.deploy()
	s.until("the command line shows the worker of each try", func() error {
		pending, err := s.tryRingcore("service", "pending", "jobs")
		if err == nil && (strings.Count(pending, "runs on worker ") != len(jobs) || strings.Count(pending, "runs on worker go-a: ") != 4) {
			return fmt.Errorf("it shows:\n%s", pending)
		}
		return err
	})
	if listed := s.ringcore("service", "workers", "jobs"); strings.Count(listed, "\n") != 3 || !strings.Contains(listed, "go-b") {
		s.t.Errorf("three workers are listed as:\n%s", listed)
	}
	s.write("deployed", "")
	s.awaitResults()
}

// loseWorkers stops a, and has its successor run out of memory. It kills b meanwhile, so that both leases end together.
func (s *story) loseWorkers() {
	s.begin(job{Name: "killed", Queue: "b", Until: "replaced"},
		job{Name: "within grace", Queue: "a", Until: "stopping"},
		job{Name: "beyond grace", Queue: "a", Until: "stopped"})
	s.b.Kill()
	s.starts["killed"]++

	s.must(s.a.Signal(syscall.SIGTERM))
	s.write("stopping", "")
	<-s.a.Exited()
	s.must(s.a.Stop(syscall.SIGTERM))
	s.write("stopped", "")
	s.starts["beyond grace"]++
	s.a = s.startGoWorker("a")
	s.awaitResult("beyond grace")

	s.must(runJob.Start(s.t.Context(), s.on, "hog", job{Name: "hog", Queue: "a", Until: ".", Hog: true}))
	s.starts["hog"] = 2
	s.until("the worker has run out of memory", func() error {
		if said := s.a.Log.String(); !outOfMemory.MatchString(said) {
			return fmt.Errorf("it has said: %s", said)
		}
		return nil
	})
	<-s.a.Exited()

	s.write("replaced", "")
	s.a, s.b = s.startGoWorker("a"), s.startGoWorker("b")
	s.awaitResults()
}

// begin starts a run for each job, and waits until all their tries have begun.
func (s *story) begin(jobs ...job) {
	s.t.Helper()
	s.order(jobs...)
	s.until("the tries have begun", s.checkStarts)
}

// order starts a run for each job.
func (s *story) order(jobs ...job) {
	s.t.Helper()
	for _, j := range jobs {
		s.must(runJob.Start(s.t.Context(), s.on, j.Name, j))
		s.starts[j.Name] = 1
	}
}

func (s *story) checkStarts() error {
	counted := make(map[string]int)
	for line := range strings.Lines(s.read("starts")) {
		counted[strings.TrimSpace(line)]++
	}
	if !maps.Equal(counted, s.starts) {
		return fmt.Errorf("the jobs have started %v times, and should have %v", counted, s.starts)
	}
	return nil
}

func (s *story) awaitResult(name string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute+testenv.Length(s.t, 0))
	defer cancel()
	if result, err := runJob.Result(ctx, s.on, name); err != nil || result != name {
		s.t.Fatalf("the run %q has ended with %q, %v", name, result, err)
	}
}

// awaitResults waits until all runs have completed, and checks how often their tries have started.
func (s *story) awaitResults() {
	s.t.Helper()
	for name := range s.starts {
		s.awaitResult(name)
	}
	s.must(s.checkStarts())
}
