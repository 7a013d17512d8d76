package proxied

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// The tasks of tools/compat/limited, and their limits.
const (
	pacedTask = "paced"
	atOnce    = 3
	perSecond = 5
)

var limitedTasks = []string{"on-nodes", "on-workers", pacedTask}

// Nodes go from the last release to this one, back, and forward again, while workers of both serve them.
func TestLimitsHoldThroughAnUpgradeAndARollback(t *testing.T) {
	const job = "make compat NAME=limits"
	released, this := testenv.Program(t, "released-limited", job), testenv.Program(t, "limited", job)
	installed(t, "nginx")
	p := &provider{usages: make(map[string]*usage)}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close) // after its callers are killed
	s := newSite(t, release{programs: map[string]string{"ringcore": released}})
	s.startNginx(nginxConfig)
	for i, program := range []string{released, this, this} {
		s.programs["worker"] = program
		s.startGoWorker(fmt.Sprint(i))
	}
	for _, task := range limitedTasks {
		for key := range 12 {
			s.ringcore("call", "jobs", "begin", fmt.Sprint(key), fmt.Sprintf(`{"Task":%q,"URL":%q}`, task, server.URL))
		}
	}
	awaitUse := func() {
		since := time.Now()
		s.until("all limits are used", func() error { return p.checkUse(since) })
	}
	deploy := func(program string, flags ...string) {
		s.programs["ringcore"], s.flags = program, flags
		for i := range s.nodes {
			s.restart(i)
			awaitUse()
		}
	}
	awaitUse()
	deploy(this)
	s.awaitRecords()
	awaitUse()

	deploy(this, "--hold", "task-limits=1")
	s.awaitSafeRollback()
	deploy(released)
	deploy(this)
	s.awaitRecords()
	awaitUse()
	p.judge(t)
}

// awaitRecords waits until permits are records, which rollback-check shows by asking for a hold.
func (s *site) awaitRecords() {
	s.t.Helper()
	s.until("permits are records", func() error {
		_, err := s.tryRingcore("cluster", "rollback-check")
		return says(fmt.Sprint(err), "task-limits=1")
	})
}

func (s *site) awaitSafeRollback() {
	s.t.Helper()
	s.until("a rollback is safe", func() error {
		_, err := s.tryRingcore("cluster", "rollback-check")
		return err
	})
}

// provider is the server that the limited tasks call. The calls of those with Limit.AtOnce take up to three seconds.
type provider struct {
	mu     sync.Mutex
	usages map[string]*usage // by task
}

type usage struct {
	running, peak int
	lastFull      time.Time
	starts        []time.Time
}

func (p *provider) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	task := path.Base(r.URL.Path)
	p.count(task, 1)
	defer p.count(task, -1)
	if task != pacedTask {
		system.Sleep(r.Context(), rand.N(3*time.Second))
	}
}

// count notes that a call has begun, or with -1 that it has ended.
func (p *provider) count(task string, change int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	u := p.usages[task]
	if u == nil {
		u = new(usage)
		p.usages[task] = u
	}
	u.running += change
	if change < 0 {
		return
	}
	u.starts = append(u.starts, time.Now())
	u.peak = max(u.peak, u.running)
	if u.running >= atOnce || task == pacedTask {
		u.lastFull = time.Now()
	}
}

// checkUse returns an error unless each task has reached its Limit.AtOnce since a time, and the paced one has had a call.
func (p *provider) checkUse(since time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, task := range limitedTasks {
		if u := p.usages[task]; u == nil || u.lastFull.Before(since) {
			return fmt.Errorf("the limit of %s is not used", task)
		}
	}
	return nil
}

func (p *provider) judge(t *testing.T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for task, u := range p.usages {
		var longest time.Duration
		for i := 1; i < len(u.starts); i++ {
			longest = max(longest, u.starts[i].Sub(u.starts[i-1]))
		}
		t.Logf("%s: %d calls, at most %d at once, and the longest pause was %v", task, len(u.starts), u.peak, longest.Round(time.Second))
		if task != pacedTask && u.peak > atOnce {
			t.Errorf("%s has had %d calls at once, under a limit of %d", task, u.peak, atOnce)
		}
	}
	const most = perSecond + 1 // guarantee 54b allows one more while a node or a link is slow, as on a busy machine
	starts := p.usages[pacedTask].starts
	for i := most; i < len(starts); i++ {
		if span := starts[i].Sub(starts[i-most]); span < time.Second {
			t.Errorf("%s has had %d calls in %v, under a limit of %d a second", pacedTask, most+1, span, perSecond)
		}
	}
}
