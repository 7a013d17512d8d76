package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// Cards are numbers, and their last digit says what the outage does to them. Negative ones are declined.
const (
	heldInUndo = 0 // its authorization cannot be voided
	undone     = 1 // its stock is released, so it must start afresh
	answerLost = 2 // the provider takes the charge, and answers with an error
)

func purchaseOf(card int) lots.Purchase {
	return lots.Purchase{Reserves: card%10 == heldInUndo || card%10 == undone, Authorizes: card%10 == heldInUndo}
}

// orderWithCard repeats a start that a busy node has not confirmed.
func orderWithCard(ctx context.Context, on typed.Caller, card int) (err error) {
	for try := range 30 {
		err = lots.Buy.Start(ctx, on, strconv.Itoa(card), purchaseOf(card))
		failedMeanwhile := try > 0 && errors.Is(err, ringcore.ErrConflict)
		if err == nil || failedMeanwhile {
			return nil
		}
		system.Sleep(ctx, time.Second)
	}
	return err
}

// cardProvider is the other system of TestSoakOutage. It takes each idempotency key once.
type cardProvider struct {
	down atomic.Bool // for all but authorizations

	mu    sync.Mutex
	ids   map[string]bool
	taken map[cardAction]int
}

type cardAction struct {
	card int
	path string
}

func (p *cardProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	card, _ := strconv.Atoi(r.FormValue("card"))
	fails := p.down.Load() && r.URL.Path != "/authorize"
	if card < 0 && r.URL.Path == "/charge" {
		w.WriteHeader(http.StatusPaymentRequired)
	} else if fails {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	if fails && card%10 != answerLost {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if id := r.FormValue("id"); !p.ids[id] {
		p.ids[id] = true
		p.taken[cardAction{card, r.URL.Path}]++
	}
}

// check fails unless each card from first to end was presented once, and has only the authorization that it needs.
func (p *cardProvider) check(t *testing.T, first, end int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for card := first; card < end; card++ {
		charges := p.taken[cardAction{card, "/charge"}]
		surplus := p.taken[cardAction{card, "/authorize"}] - p.taken[cardAction{card, "/void"}]
		if card >= 0 && purchaseOf(card).Authorizes {
			surplus--
		}
		if charges != 1 || surplus != 0 {
			t.Fatalf("card %d has %d charges, and %d authorizations too many", card, charges, surplus)
		}
	}
}

// outageCommands returns the lines of the shell blocks of the playbook.
func outageCommands(t *testing.T) (lines []string) {
	page, err := os.ReadFile("../../docs/operate/playbooks.md")
	_, section, _ := strings.Cut(string(page), "## Another system was down\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		lines = append(lines, strings.Split(strings.TrimSpace(block[1]), "\n")...)
	}
	if len(lines) == 0 {
		t.Fatalf("the playbook has no commands: %v", err)
	}
	return lines
}

// runAsOperator runs a line in a shell, shows the end of what it prints, and returns all of that.
func runAsOperator(c *lotsCluster, line string) (string, error) {
	began := time.Now()
	cmd := exec.CommandContext(c.t.Context(), "sh", "-c", line)
	cmd.Env = append(os.Environ(), "RINGCORE_ENDPOINT=http://"+c.node.http)
	out, err := cmd.CombinedOutput()
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	say("$ %s (%v)\n%s", strings.TrimSpace(line), time.Since(began).Round(time.Second), strings.Join(lines[max(len(lines)-8, 0):], "\n"))
	return string(out), err
}

// followPlaybook runs a command, and repeats it where the playbook or the command itself says so.
func followPlaybook(c *lotsCluster, line string) {
	for range 20 {
		said, err := runAsOperator(c, line)
		unfinished := err != nil && (strings.Contains(said, "Try again") || strings.Contains(said, "the command again"))
		undoing := err == nil && strings.Contains(line, "--state undoing") && !strings.Contains(said, "no such runs")
		if !unfinished && strings.Contains(said, "runs that cannot go on") && !strings.Contains(line, "--afresh") {
			return // the playbook leaves undone runs to their author
		}
		if !unfinished && !undoing {
			c.must(err)
			return
		}
		system.Sleep(c.t.Context(), 5*time.Second)
	}
	c.t.Fatalf("%s does not finish", line)
}

// TestSoakOutage is make soak NAME=outage. The nodes have default settings.
func TestSoakOutage(t *testing.T) {
	testenv.Soak(t, "outage")
	const (
		declined = 100
		waves    = 10 // of orders, over a minute and a half
		alerts   = `count by (alertname, method) (ALERTS{alertstate="firing", alertname=~"Ringcore(Runs|Calls|Queue|Backlog|Tombstones|Service).*"})`
		stuck    = "sum by (state, method) (ringcore_workflow_runs_stuck) > 0"
	)
	cards := max(testenv.Count(t, 10_000)/waves, 1) * waves
	commands := outageCommands(t)
	provider := &cardProvider{ids: make(map[string]bool), taken: make(map[cardAction]int)}
	server := httptest.NewServer(provider)
	t.Cleanup(server.Close)
	t.Setenv(lots.ProviderEnv, server.URL)
	c := startLots(t)
	uses(t, c.node, map[string]int{"workflow-journal": 1})
	prom := startPrometheus(c)
	order := func(first, n int) {
		c.all(n, func(ctx context.Context, on typed.Caller, i int) error {
			return orderWithCard(ctx, on, first+i)
		})
	}
	order(-declined, declined)
	prom.await(`sum(ringcore_workflow_runs_total{outcome="failed"})`, declined)
	prom.await(alerts, "")

	provider.down.Store(true)
	began := time.Now()
	since := func() time.Duration { return time.Since(began).Round(time.Second) }
	for wave := range waves {
		order(wave*cards/waves, cards/waves)
		system.Sleep(t.Context(), time.Until(began.Add(time.Duration(wave+1)*10*time.Second)))
		firing, err := prom.query(alerts)
		c.must(err)
		say("after %v of the outage, these fire: %s", since(), firing)
	}
	allStuck := fmt.Sprintf("charge failed=%d, held void=%d", cards-cards/10, cards/10)
	prom.await(stuck, allStuck)
	prom.await(alerts, "RingcoreCallsKeepFailing charge=1, RingcoreCallsKeepFailing void=1, RingcoreRunsHeld void=1, RingcoreRunsOutOfTries charge=1")
	say("after %v: %s", since(), allStuck)

	restarted := time.Now()
	for _, p := range c.nodes {
		p.kill()
		p.restart()
		awaitHealthy(t, "", c.nodes)
	}
	prom.await(fmt.Sprintf("count(process_start_time_seconds > %d)", restarted.Unix()-2), len(c.nodes))
	prom.await(stuck, allStuck)
	say("after kill -9 of each node: %s", allStuck)

	status, _ := runAsOperator(c, "ringcore cluster status") // a busy machine may make it degraded
	c.must(testcluster.Mentions(strings.Join(strings.Fields(status), " "), "charge ran out of tries", "void ran out of tries"))

	provider.down.Store(false)
	began = time.Now()
	for _, line := range commands {
		followPlaybook(c, line)
	}
	followPlaybook(c, "ringcore workflow retry orders --state failed --afresh")
	c.all(cards, func(ctx context.Context, on typed.Caller, card int) error {
		_, err := lots.Buy.Result(ctx, on, strconv.Itoa(card))
		return err
	})
	provider.check(t, -declined, cards)
	if left, err := lots.Restock.Do(t.Context(), typed.Client(c.clients[0]), lots.CardItem, cards/5); left != 0 || err != nil {
		t.Errorf("the stock is off by %d: %v", left, err)
	}
	say("%v after the outage, %d runs have completed, and each card is charged once", since(), cards)
	prom.await(alerts, "")
	counted, err := prom.query("sum by (outcome) (ringcore_workflow_runs_total) > 0")
	c.must(err)
	say("%v after the outage, no alert fires; runs since the restarts: %s", since(), counted)
}
