package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has a connector as applications on Temporal write it. Once installed, it has the other system prepare an
// export, which takes hours. It then copies page after page, and polls for more until it is uninstalled.

type (
	pollerCursor struct {
		Exported bool
		Page     int
	}
	polledPage struct {
		Number int
		Text   string // empty if the page does not exist yet
	}
)

var (
	poller        = workflow.Workflow[pollerCursor, none]{Service: "connectors", Name: "poller", Rerun: true, Resident: true}
	install       = typed.Command[none, none]{Service: "connectors", Name: "install"}
	uninstall     = typed.Command[none, none]{Service: "connectors", Name: "uninstall"}
	prepareExport = typed.Task[none, none]{Service: "connectors", Name: "prepare-export", Heartbeat: 3 * time.Second}
	downloadPage  = typed.Task[int, polledPage]{Service: "connectors", Name: "download-page"}
	storePage     = typed.Task[polledPage, none]{Service: "connectors", Name: "store-page"}
)

func onInstall(tx *ringcore.Tx, _ none) (none, error) {
	return none{}, poller.Command().Send(tx, string(tx.Key()), pollerCursor{})
}

func onUninstall(tx *ringcore.Tx, _ none) (none, error) {
	return none{}, poller.CancelCommand().Send(tx, string(tx.Key()), none{})
}

func onPoller(w *workflow.Run, at pollerCursor) (none, error) {
	if !at.Exported {
		if err := workflow.Do(w, prepareExport, none{}).Err(); err != nil {
			return none{}, err
		}
		at.Exported = true
	}
	for !w.ShouldRestart() {
		page, err := workflow.Do(w, downloadPage, at.Page).Wait()
		if err != nil {
			return none{}, err
		}
		if page.Text == "" {
			err = w.After(time.Hour).Err()
		} else {
			err = workflow.Do(w, storePage, page).Err()
			at.Page++
		}
		if err != nil {
			return none{}, err
		}
	}
	return poller.Restart(at)
}

// polledSystems fakes the source and the destination of the pages.
type polledSystems struct {
	pages, pageBytes int
	exportTime       time.Duration

	mu     sync.Mutex
	stored map[string]int // the number of each page, by its idempotency key
}

func (p *polledSystems) textOf(page int) string {
	return strings.Repeat(fmt.Sprintf("%09d ", page), p.pageBytes/10)
}

func (p *polledSystems) onExport(ctx context.Context, run typed.Run, _ none) (none, error) {
	if run.Attempt == 1 {
		<-ctx.Done()
	}
	for done := time.Duration(0); done < p.exportTime && ctx.Err() == nil; done += time.Second {
		typed.Beat(ctx, fmt.Sprint(done, " of ", p.exportTime))
		time.Sleep(time.Second)
	}
	return none{}, ctx.Err()
}

func (p *polledSystems) onDownload(_ context.Context, _ typed.Run, page int) (polledPage, error) {
	if page == p.pages {
		return polledPage{}, nil
	}
	return polledPage{Number: page, Text: p.textOf(page)}, nil
}

func (p *polledSystems) onStore(_ context.Context, run typed.Run, page polledPage) (none, error) {
	if page.Text != p.textOf(page.Number) {
		return none{}, fmt.Errorf("page %d is damaged", page.Number)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored[run.ID] = page.Number
	return none{}, nil
}

// checkCopies fails unless each page was stored under so many idempotency keys.
func (p *polledSystems) checkCopies(want int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	copies := make([]int, p.pages)
	for _, page := range p.stored {
		copies[page]++
	}
	for page, n := range copies {
		if n != want {
			return fmt.Errorf("page %d was stored %d times, want %d", page, n, want)
		}
	}
	return nil
}

func (p *polledSystems) config() ringcore.Config {
	connectors := workflow.Service("connectors", poller.By(onPoller), install.By(onInstall), uninstall.By(onUninstall),
		prepareExport.By(p.onExport), downloadPage.By(p.onDownload), storePage.By(p.onStore))
	return ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{connectors}}
}

// installTwice calls inspect in the middle of each export, and after the last page.
func (p *polledSystems) installTwice(t *testing.T, c *ringcoretest.Cluster, inspect func()) {
	p.mu.Lock()
	p.stored = make(map[string]int)
	p.mu.Unlock()
	on := typed.Client(c.Client(client.Config{}))
	for n := 1; n <= 2; n++ {
		_, err := install.Once(fmt.Sprint("install ", n)).Do(t.Context(), on, "acme", none{})
		must(t, err)
		time.Sleep(p.exportTime / 2)
		inspect()
		time.Sleep(p.exportTime / 2)
		ringcoretest.Eventually(t, "all pages are stored", func() error { return p.checkCopies(n) })
		time.Sleep(time.Second)
		inspect()

		_, err = uninstall.Once(fmt.Sprint("uninstall ", n)).Do(t.Context(), on, "acme", none{})
		must(t, err)
		_, err = poller.Result(t.Context(), on, "acme")
		must(t, matches(err, workflow.ErrCanceled))
		must(t, p.checkCopies(n))
	}
}

func (p *polledSystems) installTwiceWithoutWarnings(t *testing.T) {
	ringcoretest.Simulate(t, 1, p.config(), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Limit(2*p.exportTime + 10*time.Minute)
		p.installTwice(t, c, story{c, t}.wantQuiet)
	})
}

func TestPollerIsInstalledTwiceAndRestarts(t *testing.T) {
	systems := &polledSystems{pages: 25, pageBytes: 200_000, exportTime: 3 * time.Minute}
	systems.installTwiceWithoutWarnings(t)
}

func TestPollerAtFullSize(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	systems := &polledSystems{pages: 500, pageBytes: 200_000, exportTime: 2 * time.Hour}
	systems.installTwiceWithoutWarnings(t)
}

func TestPollerSurvivesACrashAtEachStep(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	systems := &polledSystems{pages: 2, pageBytes: 2000, exportTime: 4 * time.Second}
	ringcoretest.CrashAtEachStep(t, 3, systems.config(), func(t *testing.T, c *ringcoretest.Cluster) {
		systems.installTwice(t, c, func() {})
	})
}
