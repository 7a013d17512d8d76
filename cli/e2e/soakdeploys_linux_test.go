package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// mailServer is the other system of TestSoakDeploys.
type mailServer struct {
	mu    sync.Mutex
	tries map[string][]mailTry // by key

	sent sync.Map // by key, a channel that is woken when the mail is sent
}

type mailTry struct {
	pid, interrupted int
	at               string
}

func (s *mailServer) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	number := func(name string) int {
		n, _ := strconv.Atoi(r.FormValue(name))
		return n
	}
	key := r.FormValue("key")
	s.mu.Lock()
	s.tries[key] = append(s.tries[key], mailTry{number("pid"), number("interrupted"), time.Now().Format(time.StampMilli)})
	s.mu.Unlock()
	system.Sleep(r.Context(), time.Duration(number("ms"))*time.Millisecond)
	if sent, waits := s.sent.Load(key); waits {
		system.Wake(sent.(chan struct{}))
	}
}

// keepPosting keeps one mail under way until ctx ends.
func (s *mailServer) keepPosting(ctx context.Context, on typed.Caller, sender int) error {
	const shortest, longest = 100 * time.Millisecond, 10 * time.Second
	for i := 0; ctx.Err() == nil; i++ {
		key, sent := fmt.Sprintf("%d-%d", sender, i), make(chan struct{}, 1)
		s.sent.Store(key, sent)
		if _, err := lots.Post.Do(context.WithoutCancel(ctx), on, key, shortest+rand.N(longest-shortest)); err != nil {
			return fmt.Errorf("post %s: %w", key, err)
		}
		select {
		case <-sent:
		case <-time.After(3 * time.Minute):
			return fmt.Errorf("the mail %s is not sent", key)
		}
	}
	return nil
}

// count returns how many mails have begun, and those that have begun more than once.
func (s *mailServer) count() (begun int, repeated []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, tries := range s.tries {
		if len(tries) > 1 && key != endlessMail {
			repeated = append(repeated, fmt.Sprintf("%s: %+v", key, tries))
		}
	}
	return len(s.tries), repeated
}

// endlessMail is the key of a task that outlasts every grace.
const endlessMail = "endless"

// awaitEndless waits until that task has begun once more than it was interrupted, and returns its node.
func (s *mailServer) awaitEndless(c *lotsCluster, interruptions int) (host *process) {
	until(c.t, "the endless task runs", func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		tries := s.tries[endlessMail]
		if len(tries) != interruptions+1 || tries[interruptions].interrupted != interruptions {
			return fmt.Errorf("after %d stops of its node: %+v", interruptions, tries)
		}
		host = c.nodes[slices.IndexFunc(c.nodes, func(p *process) bool { return p.proc.PID() == tries[interruptions].pid })]
		return nil
	})
	return host
}

// TestSoakDeploys is make soak NAME=deploys. The nodes have default settings.
func TestSoakDeploys(t *testing.T) {
	testenv.Soak(t, "deploys")
	s := &mailServer{tries: make(map[string][]mailTry)}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	t.Setenv(lots.MailEnv, server.URL)
	c := startLots(t)
	on := typed.Client(c.clients[0])

	ctx, stop := context.WithCancel(t.Context())
	var load errgroup.Group
	defer load.Wait()
	defer stop()
	for sender := range testenv.Count(t, 1000) {
		load.Go(func() error { return s.keepPosting(ctx, on, sender) })
	}
	check := func(what string) {
		settle(t, c.nodes...)
		begun, repeated := s.count()
		say("after %s: %d tasks have begun, %d of them twice", what, begun, len(repeated))
		if len(repeated) > 0 {
			t.Errorf("after %s, these have begun twice: %v", what, repeated)
		}
	}
	restart := func(p *process) {
		p.stop()
		p.restart()
		awaitHealthy(t, "", c.nodes)
	}
	for range 2 {
		for _, p := range c.nodes {
			restart(p)
		}
		check("a rolling restart")
	}

	_, err := lots.Post.Do(ctx, on, endlessMail, time.Hour)
	c.must(err)
	stops := 0
	for _, p := range c.nodes {
		if s.awaitEndless(c, stops) == p {
			stops++
		}
		restart(p)
	}
	check("a rolling restart with an endless task")
	c.add()
	check("a join")
	host := s.awaitEndless(c, stops)
	leaver := slices.IndexFunc(c.nodes, func(p *process) bool { return p != host && p != c.node })
	c.node.ok("cluster", "leave", c.nodes[leaver].name, "--commit")
	c.nodes = slices.Delete(c.nodes, leaver, leaver+1)
	check("a leave")
	c.node.ok("cluster", "set", "partitions", "128", "--commit")
	until(t, "the ring is resized", func() error {
		var status admin.StatusView
		if err := c.node.get("/v1/cluster/status", &status); err != nil || status.Partitions != 128 {
			return fmt.Errorf("%d partitions: %v", status.Partitions, err)
		}
		return nil
	})
	stop()
	if err := load.Wait(); err != nil {
		t.Error(err)
	}
	check("a resize")

	endBySecondSignal(t, s.awaitEndless(c, stops))
	host = s.awaitEndless(c, stops+1)
	out, notes, code := host.ringcore("node", "drain")
	if code != 0 || !strings.Contains(notes, "finishing its tasks: 1 left") || !strings.Contains(out+notes, "outlasted --task-grace") {
		t.Errorf("node drain has ended with %d:\n%s%s", code, notes, out)
	}
	check("a second signal and a drain")
}

// endBySecondSignal ends a node that waits for a task, and starts it again.
func endBySecondSignal(t *testing.T, p *process) {
	until(t, "a repeated signal ends the node", func() error {
		select {
		case <-p.proc.Exited():
			return nil
		default:
			return fmt.Errorf("it still runs: %v", p.proc.Signal(syscall.SIGTERM))
		}
	})
	p.awaitExit(-1) // by the signal, and not after the grace
	p.restart()
}
