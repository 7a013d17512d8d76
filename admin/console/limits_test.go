package console_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// TestConsoleLimits finds the group that waits for its limit, among the pending calls and on a run's page.
func TestConsoleLimits(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	notify := workflow.Workflow[string, int]{Service: "hooks", Name: "notify"}
	post := typed.Task[string, int]{
		Service: "hooks", Name: "post",
		Limit: typed.Limit{AtOnce: 1}, LimitPer: typed.GroupOf(func(_, tenant string) string { return tenant }),
	}
	tried, noteTry := context.WithCancel(t.Context())
	defer noteTry()
	hooks := workflow.Service("hooks",
		post.By(func(context.Context, typed.Run, string) (int, error) {
			noteTry()
			return 0, typed.RetryAfter(errors.New("too many requests"), time.Hour)
		}),
		notify.By(func(w *workflow.Run, tenant string) (int, error) { return workflow.Do(w, post, tenant).Wait() }))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{hooks}})
	for i := range 4 {
		must(t, notify.Start(t.Context(), n, fmt.Sprint("event-", i), "tenant-7"))
		<-tried.Done()
	}

	p := openBrowser(t).open(t, url(n))
	p.visit("run?service=hooks&key=event-3")
	p.shows("waits for")
	p.shows("tenant-7")
	p.visit("service?name=hooks&pending=1")
	p.has(`[aria-label="Groups that wait most"]`, "tenant-7")
	p.shows("waits for")
	p.accessible("limits")
	p.quiet("limits")
}
