package workflow_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/workflow"
)

// sayings collects the values of the attribute "says" from a log.
type sayings struct {
	mu  sync.Mutex
	all []string
}

func (g *sayings) Write(line []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, said, found := strings.Cut(string(line), "says="); found {
		g.all = append(g.all, strings.TrimSpace(said))
	}
	return len(line), nil
}

func TestLoggerWritesEachLineOnce(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		say := func(text any) { w.Logger().With("n", n).Info("line", "says", text) }
		defer say("end")
		say("begin")
		first, second := number.Next(w), w.After(time.Second)
		_ = first.Err()
		say("between")
		_ = second.Err()
		for range 200 { // more than a turn begins
			w.Now()
		}
		_, _ = workflow.Local(w, "local", func() (none, error) {
			say("local")
			return none{}, nil
		})
		paid, err := workflow.Do(w, pay, n).Wait()
		say(paid)
		return paid, err
	}
	p, log := newProvider(), new(sayings)
	cfg := config(flow.By(fn), pay.By(p.onPay))
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("a", 7)
		s.signal("a", 1)
		s.awaitState("a", workflow.Failed, "")
		p.recover()
		s.do(flow.Retry, "a")
		s.wantResult("a", 7, nil)
		log.mu.Lock()
		defer log.mu.Unlock()
		if got := strings.Join(log.all, " "); got != "begin between local 0 end 7 end" {
			t.Errorf("the log has %q", got)
		}
	})
}
